import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import type { NamespaceNetworks, NetworkPreview } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import { common } from "@/lib/texts";
import { Button, FormDialog, Table, TextField, openDialog, toast } from "@/ui";
import { UnreachableNodes } from "../naming/status";
import { t } from "./texts";

const PATH = "console/nacre/networks";

function Refused({ total, rows, truncated, silent }: NetworkPreview) {
  const isComplete = !truncated && silent.length === 0;
  return (
    <>
      <UnreachableNodes nodes={silent} />
      {!isComplete && <p>{t.incomplete}</p>}
      {total > 0 ? <p>{t.refused(total)}</p> : isComplete && <p>{t.noneRefused}</p>}
      {rows.length > 0 && (
        <Table
          label={t.preview}
          rows={rows}
          rowKey={(row) => JSON.stringify(row)}
          columns={[
            {
              header: t.service,
              kind: "name",
              cell: (row) => `${row.groupName}/${row.serviceName}`,
            },
            { header: t.instance, cell: (row) => row.instance },
            { header: t.source, cell: (row) => row.source ?? t.notRecorded },
          ]}
        />
      )}
    </>
  );
}

interface Props {
  rule: NamespaceNetworks;
  name: string;
  close: () => void;
}

/** A list can be saved only after its preview. */
function NetworksDialog({ rule, name, close }: Props) {
  const [text, setText] = useState(rule.networks.join(", "));
  const [previewed, setPreviewed] = useState<{ networks: string; result: NetworkPreview }>();
  const networks =
    text
      .split(/[\s,;，；、]+/)
      .filter(Boolean)
      .join(",") || "*";
  const values = { namespaceId: rule.namespaceId, networks };
  const result = previewed?.networks === networks ? previewed.result : undefined;

  async function preview() {
    setPreviewed({ networks, result: await api.get(`${PATH}/preview`, values) });
  }

  async function save() {
    await api.put(PATH, values);
    toast.success(t.saved(name));
    refreshAll();
  }

  return (
    <FormDialog
      title={t.networksOf(name)}
      submitLabel={common.save}
      submitDisabled={!result && networks !== "*"}
      onSubmit={save}
      onClose={close}
    >
      <TextField label={t.networks} value={text} onChange={setText} hint={t.networksHint} mono />
      <div>
        <Button onClick={preview}>{t.preview}</Button>
      </div>
      {result && <Refused {...result} />}
    </FormDialog>
  );
}

export async function editNetworks(namespaceId: string, name: string) {
  const rule = await api.get(PATH, { namespaceId });
  void openDialog((close) => <NetworksDialog rule={rule} name={name} close={close} />);
}
