// The keys in which two configurations differ, and the choice of those to promote.

import { useState } from "preact/hooks";
import Pencil from "~icons/pencil";
import Undo from "~icons/undo-2";
import type { Change, KeyChange, KeyDiff, KeyEdit, KeyFile } from "@/lib/messages";
import { secretsOfValue } from "@/lib/secrets";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Badge,
  Button,
  type Column,
  Masked,
  NamespaceBadge,
  SecretsToggle,
  Table,
} from "@/ui";
import { t as configTexts } from "../../configs/texts";
import { askForValue } from "../KeyDialog";
import { EDITS_MAX, configOf, idOfKey, labelOfKey } from "../api";
import { Fold } from "../parts";
import { ItemChanges, hasSecret } from "../review/KeyReview";
import { KeyLabel, Limited, Value } from "../review/parts";
import { t as reviewTexts } from "../review/texts";
import { t } from "../texts";
import { classify, copyOf, promote } from "./promote";

interface Props {
  diff: KeyDiff;
  onWritten: (change: Change | null) => void;
}

export function PairKeys({ diff, onWritten }: Props) {
  const me = useMe();
  const { after: source, before: target } = diff;
  const { missing, different, otherProfiles, extra } = classify(diff);
  const canWrite = me.canWrite(configOf(target), "configs");
  const nameOf = (file: KeyFile) =>
    source.namespaceId === target.namespaceId
      ? `${file.groupName}/${file.dataId}`
      : me.namespaceName(file.namespaceId);

  // A choice includes the target's value, so it ends when another user sets that key.
  const idOf = (row: KeyChange) => JSON.stringify([idOfKey(row), row.before?.text]);
  const [selected, setSelected] = useState(() => new Set(missing.slice(0, EDITS_MAX).map(idOf)));
  const [typed, setTyped] = useState<Record<string, KeyEdit | undefined>>({});
  const chosen = diff.changes.filter((row) => row.after && selected.has(idOf(row)));
  const overwritten = chosen.filter(({ before }) => before).length;
  const edits = chosen.map((row) => typed[idOf(row)] ?? copyOf(row));

  function ownValueButton(row: KeyChange) {
    // A typed element would be appended, and an index may denote another element in the target.
    if (row.list != null && (row.after?.kind === "map" || /\[\d+\]/.test(row.key))) return null;

    const id = idOf(row);
    const value = row.before ?? row.after;
    if (typed[id] || !value)
      return (
        <Button
          small
          variant="ghost"
          icon={Undo}
          label={t.useSourceValue(labelOfKey(row))}
          onClick={() => setTyped({ ...typed, [id]: undefined })}
        />
      );

    const onSubmit = (edit: KeyEdit) => {
      setTyped({ ...typed, [id]: edit });
      setSelected(new Set([...selected, id]));
    };
    const ask = () =>
      askForValue({
        namespace: target.namespaceId,
        entry: { ...row, value },
        submitLabel: t.apply,
        onSubmit,
      });
    return (
      <Button
        small
        variant="ghost"
        icon={Pencil}
        label={t.useOwnValue(labelOfKey(row))}
        onClick={ask}
      />
    );
  }

  const keyCell = (row: KeyChange) => (
    <>
      <KeyLabel name={row} /> {hasSecret(row) && <Badge>{reviewTexts.secret}</Badge>}
      {row.items && <ItemChanges items={row.items} />}
    </>
  );
  function targetCell(row: KeyChange) {
    const text = typed[idOf(row)]?.value;
    return (
      <>
        {row.before ? <Value value={row.before} /> : text == null && "—"}
        {text != null && (
          <div>
            <Badge tone="info">{t.newValue}</Badge>{" "}
            <span class="key-value">
              <Masked
                text={text}
                secrets={hasSecret(row) ? [[0, text.length]] : secretsOfValue(row.key, text)}
              />
            </span>
          </div>
        )}
      </>
    );
  }

  function section(rows: KeyChange[], title: string, hint?: string) {
    const isSelectable = canWrite && rows !== extra;
    const columns: (Column<KeyChange> | false)[] = [
      { header: t.key, kind: "name", cell: keyCell },
      {
        header: nameOf(source),
        width: "29%",
        cell: ({ after }) => (after ? <Value value={after} /> : "—"),
      },
      { header: nameOf(target), width: "29%", cell: targetCell },
      isSelectable && { header: common.actions, kind: "actions", cell: ownValueButton },
    ];
    const selection = isSelectable
      ? { selected, onChange: setSelected, label: labelOfKey }
      : undefined;
    return (
      <Fold title={title} hint={hint} count={rows.length} isOpen={rows === missing}>
        <Limited rows={rows} limit={EDITS_MAX}>
          {(shown) => (
            <Table
              key={target.md5}
              label={title}
              columns={columns}
              rows={shown}
              rowKey={idOf}
              selection={selection}
            />
          )}
        </Limited>
      </Fold>
    );
  }

  return (
    <>
      {missing.length === 0 && source.exists && (
        <Alert tone="success">{t.nothingMissing(nameOf(target))}</Alert>
      )}
      {section(missing, t.missingIn(nameOf(target)))}
      {section(different, t.differentValues, t.differentHint)}
      {section(otherProfiles, t.otherProfiles, t.otherProfilesHint)}
      {section(extra, configTexts.onlyIn(nameOf(target)))}
      <p class="muted">
        {diff.same > 0 && t.sameKeys(diff.same)} {!canWrite && t.cannotPromote}
      </p>
      {diff.changes.some(hasSecret) && <SecretsToggle />}
      {canWrite && chosen.length > 0 && (
        <div class="config-selection row">
          <NamespaceBadge namespace={target.namespaceId} />
          {overwritten > 0 ? (
            <Badge tone="danger">{t.overwrites(overwritten)}</Badge>
          ) : (
            target.exists && t.keepsValues
          )}
          <Button
            variant="primary"
            onClick={() => promote(target.namespaceId, [{ source, target, edits }], { onWritten })}
          >
            {t.promote(chosen.length)}
          </Button>
        </div>
      )}
    </>
  );
}
