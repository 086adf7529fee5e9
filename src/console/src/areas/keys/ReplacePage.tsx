import { useEffect, useState } from "preact/hooks";
import SearchX from "~icons/search-x";
import type { Change, KeyEditResult } from "@/lib/messages";
import { ALL_NAMESPACES, type PageProps, navigate } from "@/lib/router";
import { secretsOfValue } from "@/lib/secrets";
import { useMe } from "@/lib/session";
import {
  Alert,
  AllNamespacesButton,
  Button,
  Card,
  Checkbox,
  type Column,
  Empty,
  NamespaceBadge,
  SecretsToggle,
  Table,
  TextField,
} from "@/ui";
import { classes } from "@/ui/classes";
import { ITEMS_MAX } from "../changes/api";
import { t as configTexts } from "../configs/texts";
import { ChangeLines } from "./KeyHistory";
import { previewReplacement, replaceUrl, urlOfFile } from "./api";
import { FileLink, Form, KeysPage, Outcome, Skipped, groupBy } from "./parts";
import { hasSecret } from "./review/KeyReview";
import { Limited } from "./review/parts";
import { ScanStatus, sum, useScan } from "./scan";
import { t } from "./texts";
import { confirmWrite } from "./write";

const NAMESPACES_SHOWN = 10;

/** A preview holds whole contents. This much text takes about the memory of one value. */
const CHARACTERS_PER_VALUE = 1000;

interface Replacement {
  find: string;
  replacement: string;
  key: string;
}

/** Values may be passwords, so they are never in the URL. */
let handedOver: Partial<Replacement> & { isSecret?: boolean } = {};

export function startReplacement(namespace: string, fields: typeof handedOver): void {
  handedOver = fields;
  navigate(replaceUrl(namespace));
}

const idOf = ({ file }: KeyEditResult) => urlOfFile(file);

const COLUMNS: Column<KeyEditResult>[] = [
  {
    header: configTexts.dataId,
    kind: "name",
    width: "28%",
    cell: ({ file }) => <FileLink file={file} />,
  },
  {
    header: configTexts.changes,
    cell: ({ changes }) => <ChangeLines changes={changes} />,
  },
];

/** What the user has done in a namespace. It outlasts a preview that is reloaded after a conflict. */
interface Progress {
  picked?: Set<string>;
  written?: Set<string>;
}

interface BatchProps {
  progress: Progress;
  onProgress: (progress: Progress) => void;
  namespace: string;
  previews: KeyEditResult[];
  isLoading: boolean;
  onChange: (change: Change) => void;
  onOutdated: () => void;
}

/** The configurations of one namespace. At first, as many are selected as fit into a change. */
function Batch({ namespace, previews, isLoading, onChange, onOutdated, ...props }: BatchProps) {
  const name = useMe().namespaceName(namespace);
  const { picked, written = new Set<string>() } = props.progress;
  const rows = previews.filter((preview) => !written.has(idOf(preview)));
  const selected = picked ?? new Set(rows.slice(0, ITEMS_MAX).map(idOf));
  const chosen = rows.filter((row) => selected.has(idOf(row)));
  if (rows.length === 0) return null;

  function onWritten(change: Change | null) {
    props.onProgress({ picked, written: new Set([...written, ...chosen.map(idOf)]) });
    if (change) onChange(change);
  }

  const selection = {
    selected,
    onChange: (picked: Set<string>) => props.onProgress({ picked, written }),
    label: ({ file }: KeyEditResult) => file.dataId,
  };
  const review = (
    <Button
      variant="primary"
      label={`${t.reviewConfigs(chosen.length)}: ${name}`}
      disabled={isLoading || chosen.length === 0}
      onClick={() => confirmWrite(namespace, chosen, { stays: true, onWritten, onOutdated })}
    >
      {t.reviewConfigs(chosen.length)}
    </Button>
  );
  return (
    <Card flush title={<NamespaceBadge namespace={namespace} />} actions={review}>
      {rows.length > ITEMS_MAX && (
        <Alert tone="warning">{t.severalChanges(rows.length, ITEMS_MAX)}</Alert>
      )}
      <Limited key={written.size} rows={rows} limit={ITEMS_MAX}>
        {(shown) => (
          <Table label={name} columns={COLUMNS} rows={shown} rowKey={idOf} selection={selection} />
        )}
      </Limited>
    </Card>
  );
}

interface PreviewProps extends Pick<BatchProps, "onChange"> {
  fields: Replacement;
  scope: string;
}

function Preview({ fields, scope, onChange }: PreviewProps) {
  const [progress, setProgress] = useState(new Map<string, Progress>());
  const { find, replacement } = fields;
  const request = {
    find,
    replacement,
    key: fields.key.trim(),
    namespaceIds: scope === ALL_NAMESPACES ? [] : [scope],
  };
  const scan = useScan(
    (from, signal) => previewReplacement({ ...request, from }, signal),
    ({ configs }) =>
      sum(
        configs,
        ({ changes, item }) => changes.length + (item?.content?.length ?? 0) / CHARACTERS_PER_VALUE,
      ),
  );

  const all = scan.pages.flatMap(({ configs }) => configs);
  const previews = all.filter(({ item }) => item);
  const skipped = [
    ...all.filter(({ refused }) => refused.length > 0),
    ...scan.pages.flatMap((page) => page.skipped.map((file) => ({ file }))),
  ];
  const batches = [...groupBy(previews, ({ file }) => file.namespaceId)];
  return (
    <>
      <ScanStatus
        scan={scan}
        summary={(searched) => t.replaceable(previews.length, searched, skipped.length)}
      />
      {scan.isComplete && previews.length + skipped.length === 0 && (
        <Card>
          <Empty icon={SearchX} title={t.noSuchValue} />
        </Card>
      )}
      <Limited rows={batches} limit={NAMESPACES_SHOWN}>
        {(shown) =>
          shown.map(([id, rows]) => (
            <Batch
              key={id}
              namespace={id}
              previews={rows}
              isLoading={scan.isRunning}
              progress={progress.get(id) ?? {}}
              onProgress={(next) => setProgress((all) => new Map(all).set(id, next))}
              onChange={onChange}
              onOutdated={scan.restart}
            />
          ))
        }
      </Limited>
      {previews.some(({ changes }) => changes.some(hasSecret)) && <SecretsToggle />}
      <Skipped title={t.notReplaced} rows={skipped} />
    </>
  );
}

export function ReplacePage({ scope }: PageProps) {
  const [fields, setFields] = useState({
    find: "",
    replacement: "",
    key: "",
    ...handedOver,
  });
  const [previewed, setPreviewed] = useState<Replacement>();
  const [runs, setRuns] = useState(0);
  const [changes, setChanges] = useState<Change[]>([]);
  useEffect(() => {
    handedOver = {};
  }, []);

  const [maskChoice, setMaskChoice] = useState<boolean>();
  const hasSecretText = [fields.find, fields.replacement].some(
    (text) => secretsOfValue(fields.key.trim(), text).length > 0,
  );
  const isMasked = maskChoice ?? (fields.isSecret === true || hasSecretText);

  const bind = (name: keyof Replacement) => ({
    value: fields[name],
    onChange: (value: string) => setFields((fields) => ({ ...fields, [name]: value })),
  });
  function preview() {
    setPreviewed(fields);
    setRuns((runs) => runs + 1);
  }

  const isComplete = fields.find !== "" && fields.find !== fields.replacement;
  const form = (
    <Form onSubmit={preview}>
      <div class={classes("key-replacement", isMasked && "key-secret-input")}>
        <TextField mono required label={t.oldValue} {...bind("find")} />
        <TextField mono label={t.newValue} {...bind("replacement")} />
      </div>
      <TextField label={t.onlyBelow} placeholder={t.allKeys} {...bind("key")} />
      <Button type="submit" variant="primary" disabled={!isComplete}>
        {t.preview}
      </Button>
      <AllNamespacesButton scope={scope} onClick={isComplete ? preview : undefined} />
      <Checkbox label={t.maskFields} checked={isMasked} onChange={setMaskChoice} />
      <p class="muted small">{t.replaceHint}</p>
    </Form>
  );
  return (
    <KeysPage tab="replace" scope={scope} form={form}>
      {fields.replacement !== fields.replacement.trim() && (
        <Alert tone="warning">{t.outerSpace}</Alert>
      )}
      {changes.map((change, index) => (
        <Outcome key={index} change={change} />
      ))}
      {/* A preview of other input or namespaces than those shown must not be published. */}
      {previewed === fields && (
        <Preview
          key={`${runs} ${scope}`}
          scope={scope}
          fields={fields}
          onChange={(change) => setChanges((changes) => [...changes, change])}
        />
      )}
    </KeysPage>
  );
}
