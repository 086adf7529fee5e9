import { ApiError } from "@/lib/api";
import { common } from "@/lib/texts";
import { Alert, confirm } from "@/ui";
import { t } from "./texts";

/** Matches the errors with which the server rejects an edit that `force=true` would permit. */
const REFUSAL = /^(.*): [^:]*or use --force/s;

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
    const risk = REFUSAL.exec(error.detail)?.[1];
    if (!risk) throw error;

    return confirm({
      title: t.saveAnyway,
      reach: (
        <>
          <Alert tone="warning">{error.status === 409 ? t.cutsOff : t.lacksExport}</Alert>
          <p class="muted name">{risk}</p>
        </>
      ),
      action: common.save,
      danger: true,
      run: () => send(true),
    });
  }
}
