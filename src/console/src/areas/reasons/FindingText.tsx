import type { HealthFinding } from "@/lib/messages";
import { t as overviewTexts } from "../overview/texts";
import { Original, ReasonText } from "./ReasonText";
import { CHECKS } from "./checkTexts";

/** `host:port`, but not a time of day. */
const ADDRESS = /(?<=^|\s)(?:\[[\da-f:]+\]|[\w.-]+):\d{3,5}\b/g;

/** A health finding in the user's language. Most users get its check, but not its message. */
export function FindingText({ check, node, message, codedMessage }: HealthFinding) {
  const meaning = CHECKS[check];
  if (!message)
    return (
      <>
        {meaning} {overviewTexts.askAdministrator}
      </>
    );

  const prefix = node && `${node}: `;
  if (codedMessage || !meaning)
    return (
      <>
        {prefix}
        <ReasonText reason={codedMessage} text={message} />
      </>
    );

  const addresses = [...new Set(message.match(ADDRESS))].join(", ");
  return (
    <>
      {prefix}
      {meaning} <span class="mono">{addresses}</span>
      <Original text={message} />
    </>
  );
}
