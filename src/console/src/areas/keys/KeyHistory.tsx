// Who has changed one key, and when.

import type { KeyChange, KeyRevision } from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { type Column, Dialog, SecretsToggle, Table, Time, openDialog } from "@/ui";
import { paramsOf } from "../configs/api";
import { getKeyHistory, idOfKey } from "./api";
import { ROWS_SHOWN } from "./parts";
import { SecretBadge, ValueChange, hasSecret } from "./review/KeyReview";
import { KeyLabel, Limited, textReason } from "./review/parts";
import { t as reviewTexts } from "./review/texts";
import { ScanStatus, sum, useScan } from "./scan";
import { t } from "./texts";

const KEYS_SHOWN = 5;

export const ChangeLines = ({ changes }: { changes: KeyChange[] }) => (
  <Limited rows={changes} limit={KEYS_SHOWN}>
    {(shown) =>
      shown.map((change) => (
        <div key={idOfKey(change)}>
          <KeyLabel name={change} /> <SecretBadge change={change} />
          <div>
            <ValueChange change={change} />
          </div>
        </div>
      ))
    }
  </Limited>
);

function KeyHistory({ config, name }: { config: ResourceKey; name: string }) {
  const scan = useScan(
    (from, signal) => getKeyHistory({ ...paramsOf(config), key: name, from }, signal),
    ({ revisions }) => sum(revisions, ({ changes }) => changes.length),
  );
  const rows = scan.pages.flatMap(({ revisions }) => revisions);

  const effect = ({ changes, problem, comment }: KeyRevision) => (
    <>
      {problem ? (
        `${reviewTexts.notCompared} ${textReason(problem)}`
      ) : (
        <ChangeLines changes={changes} />
      )}
      <div class="muted small">{comment}</div>
    </>
  );
  const columns: Column<KeyRevision>[] = [
    { header: t.changedAt, cell: ({ time }) => <Time value={time} /> },
    { header: t.changedBy, cell: ({ user, address }) => user || address },
    { header: t.value, width: "60%", cell: effect },
  ];
  return (
    <>
      <ScanStatus
        scan={scan}
        summary={(searched) => t.revisions(rows.length, searched)}
        progress={t.versionsRead}
      />
      {rows.length > 0 && (
        <Limited rows={rows} limit={ROWS_SHOWN}>
          {(shown) => (
            <Table
              label={t.historyOf(name)}
              columns={columns}
              rows={shown}
              rowKey={({ id }) => id}
            />
          )}
        </Limited>
      )}
      {rows.some(({ changes }) => changes.some(hasSecret)) && <SecretsToggle />}
    </>
  );
}

export const showKeyHistory = (config: ResourceKey, name: string): void =>
  void openDialog((close) => (
    <Dialog wide title={t.historyOf(name)} onClose={close}>
      <KeyHistory config={config} name={name} />
    </Dialog>
  ));
