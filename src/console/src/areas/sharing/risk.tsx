import { ApiError } from "@/lib/api";
import { common } from "@/lib/texts";
import { Alert, confirm } from "@/ui";
import { ReasonText } from "../reasons/onDemand";
import { t } from "./texts";

/**
 * Sends an edit. If the server finds a risk that the form has not shown, asks before it forces the
 * edit. Resolves with whether the edit was made.
 */
export async function sendEdit(
  send: (force: boolean) => Promise<unknown>,
  isWarned: boolean,
): Promise<boolean> {
  try {
    await send(isWarned);
    return true;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const { reason } = error;
    if (reason?.code !== "force-required") throw error;

    return confirm({
      title: t.saveAnyway,
      reach: (
        <>
          <Alert tone="warning">{error.status === 409 ? t.cutsOff : t.lacksExport}</Alert>
          <div class="muted name">
            <ReasonText reason={reason} text={reason.text} />
          </div>
        </>
      ),
      action: common.save,
      danger: true,
      run: () => send(true),
    });
  }
}
