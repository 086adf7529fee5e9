import type { Change, ChangeItem } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { Alert, Async, Badge, Name } from "@/ui";
import { Diff, FieldChanges, changedDetails } from "../configs/Diff";
import { formatToCheck, keyOfRow, review } from "../configs/api";
import { t as configTexts } from "../configs/texts";
import { KeyReview, summarizeKeys } from "../keys/review/KeyReview";
import { type Edit, getEdit, nameOf } from "./api";
import { t } from "./texts";

let queue: Promise<unknown> = Promise.resolve();

/** Runs one request at a time: a change has up to 100 items, and the server limits reviews. */
function enqueue<T>(request: () => Promise<T>): Promise<T> {
  const result = queue.then(request, request);
  queue = result;
  return result;
}

export function OperationBadge({ action, baseMd5 }: Pick<ChangeItem, "action" | "baseMd5">) {
  if (action === "delete") return <Badge tone="danger">{t.operations.delete}</Badge>;
  return baseMd5 ? (
    <Badge>{t.operations.update}</Badge>
  ) : (
    <Badge tone="success">{t.operations.create}</Badge>
  );
}

interface Props {
  namespace: string;
  /** Called once; give the component a new key to load another version. */
  load: (signal: AbortSignal) => Edit | Promise<Edit>;
}

/** The diff and the syntax check of one item. */
export function EditDiff({ namespace, load }: Props) {
  async function check(signal: AbortSignal) {
    const { before, after, ...name } = await load(signal);
    const type = after ? formatToCheck(after.type, after.dataKey) : "text";
    const request = {
      content: after?.content ?? "",
      before: before?.content ?? "",
      type,
      sides: { before, after },
    };
    const keys = await summarizeKeys(name.dataId, before, after, signal);
    return { before, after, keys, ...(await review(keyOfRow(namespace, name), request, signal)) };
  }
  const query = useQuery((signal) => enqueue(() => check(signal)), []);
  return (
    <Async query={query}>
      {({ before, after, keys, problems, changes }) => (
        <>
          {problems[0] && (
            <Alert tone="danger" title={configTexts.formatErrors(problems.length)}>
              {configTexts.problem(problems[0])}
            </Alert>
          )}
          {before?.dataKey && after && !after.dataKey && (
            <Alert tone="danger">{configTexts.replacesCiphertext}</Alert>
          )}
          <KeyReview summary={keys} />
          {after && <FieldChanges changes={changedDetails(before, after)} />}
          <Diff changes={changes} />
        </>
      )}
    </Async>
  );
}

/** Only the keys of one item, for the confirmation of an approval or a publish. */
export function ItemKeys({ change, item }: { change: Change; item: ChangeItem }) {
  async function summarize(signal: AbortSignal) {
    const { before, after } = await getEdit(change, item, signal);
    return summarizeKeys(item.dataId, before, after, signal);
  }
  const query = useQuery((signal) => enqueue(() => summarize(signal)), []);
  return <Async query={query}>{(keys) => <KeyReview summary={keys} />}</Async>;
}

export const EditHeading = ({ edit }: { edit: Edit }) => (
  <h3 class="row">
    <Name>{nameOf(edit)}</Name>
    <OperationBadge action={edit.after ? "publish" : "delete"} baseMd5={edit.baseMd5} />
  </h3>
);
