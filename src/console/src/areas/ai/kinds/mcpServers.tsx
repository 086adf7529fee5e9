import { useState } from "preact/hooks";
import { type Paged, api } from "@/lib/api";
import { serviceUrl } from "@/lib/router";
import { common } from "@/lib/texts";
import {
  Badge,
  Button,
  Card,
  Empty,
  Facts,
  FormDialog,
  MaskedBlock,
  Name,
  SelectField,
  Table,
  TextAreaField,
  TextField,
  openDialog,
} from "@/ui";
import {
  type FieldsProps,
  type Form,
  type Resource,
  type Version,
  defineKind,
  parseField,
  toJson,
} from "../model";
import { Collapsed } from "../parts";
import { t } from "../texts";

const FETCHABLE = ["mcp-streamable", "mcp-sse"];
const PROTOCOLS = [...FETCHABLE, "stdio", "http", "dubbo"];
const VERSIONS_MAX = 100;

interface Tool {
  name: string;
  description?: string;
  inputSchema?: object;
}

interface Endpoint {
  address: string;
  port: number;
  path?: string;
}

interface McpVersion extends Omit<Resource, "versions"> {
  resourceStatus?: string;
  serverSpecification: {
    description?: string;
    protocol: string;
    frontProtocol?: string;
    localServerConfig?: object;
    remoteServerConfig?: {
      exportPath?: string;
      serviceRef?: { namespaceId: string; groupName: string; serviceName: string };
    };
  };
  toolSpecification?: { tools?: Tool[]; toolsMeta?: Record<string, { enabled?: boolean }> };
  resourceSpecification?: object;
  endpointSpecification?: { type: string; data: Form };
  backendEndpoints?: Endpoint[];
}

const options = (values: string[]) => values.map((value) => ({ value, label: value }));

function Tools({ content }: { content: McpVersion }) {
  const { tools, toolsMeta } = content.toolSpecification ?? {};
  return (
    <Card title={t.tools} flush>
      <Table
        label={t.tools}
        rows={tools ?? []}
        rowKey={({ name }) => name}
        empty={<Empty title={t.noTools} />}
        columns={[
          {
            header: common.name,
            kind: "name",
            cell: ({ name }) => (
              <>
                <Name>{name}</Name>{" "}
                {toolsMeta?.[name]?.enabled === false && <Badge>{t.disabled}</Badge>}
              </>
            ),
          },
          {
            header: common.description,
            cell: ({ description }) => <span class="name">{description}</span>,
          },
          {
            header: t.input,
            width: "40%",
            cell: ({ inputSchema }) => <Collapsed title="JSON Schema" text={toJson(inputSchema)} />,
          },
        ]}
      />
    </Card>
  );
}

function View({ content }: { content: McpVersion }) {
  const { protocol, localServerConfig, remoteServerConfig } = content.serverSpecification;
  const ref = remoteServerConfig?.serviceRef;
  const service = ref && {
    namespace: ref.namespaceId,
    group: ref.groupName,
    name: ref.serviceName,
  };
  const endpoints = content.backendEndpoints?.map(
    ({ address, port, path }) => `${address}:${port}${path ?? ""}`,
  );
  return (
    <>
      <Card title={t.connection}>
        <Facts
          items={[
            [t.protocol, protocol],
            service && [
              t.service,
              <a href={serviceUrl(service)}>
                <Name>{service.name}</Name>
              </a>,
            ],
            service && [
              t.endpoints,
              endpoints?.length
                ? endpoints.map((each) => (
                    <div key={each}>
                      <Name>{each}</Name>
                    </div>
                  ))
                : t.noEndpoints,
            ],
          ]}
        />
        {protocol === "stdio" && localServerConfig && (
          <MaskedBlock text={toJson(localServerConfig)} />
        )}
      </Card>
      <Tools content={content} />
    </>
  );
}

function FetchDialog({ form, namespace, bind, close }: FieldsProps & { close: () => void }) {
  const [url, setUrl] = useState(
    form.address ? `http://${form.address}:${form.port}${form.path ?? ""}` : "",
  );
  const [transportType, setTransport] = useState(
    form.protocol === "mcp-sse" ? "mcp-sse" : "mcp-streamable",
  );
  const [authToken, setToken] = useState("");
  async function fetchTools() {
    const { origin, pathname, search } = new URL(url);
    const server = { namespaceId: namespace, baseUrl: origin, endpoint: pathname + search };
    const tools = (await api.get(
      "console/ai/mcp/importToolsFromMcp",
      { ...server, transportType, authToken },
      { timeoutMs: 60_000 },
    )) as Tool[];
    bind("tools").onChange(toJson(tools));
  }
  return (
    <FormDialog title={t.fetchTools} submitLabel={t.fetch} onSubmit={fetchTools} onClose={close}>
      <TextField
        label="URL"
        type="url"
        hint={t.fetchHint}
        value={url}
        onChange={setUrl}
        required
        mono
      />
      <SelectField
        label={t.protocol}
        options={options(FETCHABLE)}
        value={transportType}
        onChange={setTransport}
      />
      <TextField label={t.token} type="password" value={authToken} onChange={setToken} />
    </FormDialog>
  );
}

function Fields(props: FieldsProps) {
  const { form, bind } = props;
  const remote = (
    <>
      <SelectField
        label={t.endpoints}
        options={[
          { value: "DIRECT", label: t.fixedAddress },
          { value: "REF", label: t.instancesOfService },
        ]}
        {...bind("endpointType")}
      />
      {form.endpointType === "REF" ? (
        <>
          <TextField label={common.group} required {...bind("group")} />
          <TextField label={t.service} required {...bind("service")} />
        </>
      ) : (
        <>
          <TextField label={t.address} required {...bind("address")} />
          <TextField label={t.port} type="number" min={1} max={65535} required {...bind("port")} />
        </>
      )}
      <TextField label={t.path} mono {...bind("path")} />
      <SelectField label={t.scheme} options={options(["http", "https"])} {...bind("scheme")} />
    </>
  );
  return (
    <>
      <TextField label={common.description} {...bind("description")} />
      <div class="grid-2">
        <SelectField label={t.protocol} options={options(PROTOCOLS)} {...bind("protocol")} />
        {form.protocol !== "stdio" && remote}
      </div>
      {form.protocol === "stdio" && (
        <TextAreaField
          label={t.localConfig}
          placeholder='{"command": "uvx", "args": ["my-server"]}'
          mono
          {...bind("local")}
        />
      )}
      <TextAreaField
        label={t.tools}
        placeholder='[{"name": "add", "inputSchema": {"type": "object"}}]'
        rows={5}
        mono
        {...bind("tools")}
      />
      <div>
        <Button
          onClick={() => void openDialog((close) => <FetchDialog {...props} close={close} />)}
        >
          {t.fetchTools}
        </Button>
      </div>
    </>
  );
}

function toForm(content?: McpVersion): Form {
  const server = content?.serverSpecification;
  const { type, data } = content?.endpointSpecification ?? {};
  return {
    description: server?.description,
    protocol: server?.protocol ?? "mcp-streamable",
    endpointType: type ?? "DIRECT",
    group: data?.groupName ?? "DEFAULT_GROUP",
    service: data?.serviceName,
    address: data?.address,
    port: data?.port,
    path: server ? server.remoteServerConfig?.exportPath : "/mcp",
    scheme: data?.transportProtocol || "http",
    local: toJson(server?.localServerConfig),
    tools: toJson(content?.toolSpecification?.tools),
  };
}

function toRequest(form: Form, base?: McpVersion) {
  const { name, version, description, protocol, endpointType: type } = form;
  const old = base?.serverSpecification;
  const isLocal = protocol === "stdio";
  const server = {
    ...old,
    ...{ name, version, description, protocol, versionDetail: { version } },
    frontProtocol: protocol === old?.protocol ? old?.frontProtocol : protocol,
    localServerConfig: parseField(t.localConfig, form.local),
    remoteServerConfig: isLocal
      ? undefined
      : { ...old?.remoteServerConfig, serviceRef: undefined, exportPath: form.path },
  };
  const place =
    type === "REF"
      ? { groupName: form.group, serviceName: form.service }
      : { address: form.address, port: form.port };
  const tools = { ...base?.toolSpecification, tools: parseField(t.tools, form.tools) };
  const data = { ...place, transportProtocol: form.scheme };
  return {
    serverSpecification: JSON.stringify(server),
    toolSpecification: tools.tools || base?.toolSpecification ? JSON.stringify(tools) : null,
    resourceSpecification: toJson(base?.resourceSpecification),
    endpointSpecification: isLocal ? null : JSON.stringify({ type, data }),
  };
}

export const mcpServers = defineKind<McpVersion>({
  id: "mcp",
  nameField: "mcpName",
  hasLifecycle: true,
  async loadResource(get) {
    const versions: Version[] = [];
    for (let pageNo = 1, total = 1; (pageNo - 1) * VERSIONS_MAX < total; pageNo++) {
      const page = (await get("/versions", { pageNo, pageSize: VERSIONS_MAX })) as Paged<Version>;
      versions.push(...page.pageItems);
      total = page.totalCount;
    }
    // Only the detail of a version has the members of the resource.
    const detail = (await get("/version", { version: versions[0]?.version })) as McpVersion;
    const { description } = detail.serverSpecification;
    return { ...detail, description, enable: detail.resourceStatus !== "disable", versions };
  },
  async loadContent(get, { version }) {
    const [content, { backendEndpoints }] = await Promise.all([
      get("/version", { version }) as Promise<McpVersion>,
      get("", { version }) as Promise<McpVersion>,
    ]);
    return { ...content, backendEndpoints };
  },
  View,
  Fields,
  toForm,
  toRequest,
});
