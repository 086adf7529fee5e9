import type { Reason } from "@/lib/messages";
import { type Me, useMe } from "@/lib/session";
import { joinQualified } from "./qualified";
import { t } from "./texts";

function formatArgument(name: string, value: string, me: Me): string {
  switch (name) {
    case "namespace":
    case "consumer":
      return me.namespaceTitle(value);
    case "mirror":
      return me.namespaceName(value);
    case "link":
    case "links":
      return joinQualified(value.split(", "), me) || "—";
    case "roles":
      return value || "—";
    case "node":
      return t.node(value);
    case "kind":
      return t.kinds[value] ?? value;
    default:
      return value;
  }
}

function describe({ code, arguments: values, text, cause }: Reason, me: Me): string {
  const fill = (_: string, name: string) =>
    name === "cause" && cause ? describe(cause, me) : formatArgument(name, values[name] ?? "", me);
  return t.templates[code]?.replaceAll(/\{(\w+)\}/g, fill) ?? text;
}

/** Whether the translation leaves out the message of another system, which has no code. */
const omitsError = ({ code, arguments: values, cause }: Reason): boolean =>
  code in t.templates && ("error" in values || (!!cause && omitsError(cause)));

/** The server's English text, folded, to search for in logs. */
export const Original = ({ text }: { text: string }) => (
  <details class="small">
    <summary>{t.original}</summary>
    <span lang="en">{text}</span>
  </details>
);

/** A reason in the user's language. Without a reason, the `text` is shown. */
export function ReasonText({ reason, text }: { reason?: Reason | null; text: string }) {
  const me = useMe();
  if (!reason) return <>{text}</>;
  return (
    <>
      {describe(reason, me)}
      {omitsError(reason) && <Original text={reason.text} />}
    </>
  );
}

export const ReasonList = ({ reasons, texts }: { reasons?: Reason[]; texts: string[] }) => (
  <>
    {texts.map((text, index) => (
      <div key={index} class="name">
        <ReasonText reason={reasons?.[index]} text={text} />
      </div>
    ))}
  </>
);
