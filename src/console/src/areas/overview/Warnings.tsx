import { WARNING_NAMES } from "@/lib/checks";
import type { HealthFinding } from "@/lib/messages";
import { Alert } from "@/ui";
import { FindingText } from "../reasons/onDemand";
import { t } from "./texts";

export const isWarning = ({ check }: HealthFinding) => WARNING_NAMES.some((it) => it === check);

/** Shows one warning for each kind of problem, with a line for each node that reports it. */
export function Warnings({ findings }: { findings: HealthFinding[] }) {
  return (
    <>
      {WARNING_NAMES.map((check) => {
        const found = findings.filter((it) => it.check === check);
        if (found.length === 0) return null;

        return (
          <Alert key={check} tone="warning" title={t.warnings[check]}>
            <div>{t.warningRemedies[check]}</div>
            {found.map((finding, index) => (
              <div key={index}>
                <FindingText {...finding} />
              </div>
            ))}
          </Alert>
        );
      })}
    </>
  );
}
