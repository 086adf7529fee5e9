import { common } from "@/lib/texts";
import { Card, Facts, Name, SelectField, Table, TextAreaField } from "@/ui";
import { type Version, defineKind, parseField, toJson } from "../model";
import { Collapsed } from "../parts";
import { t } from "../texts";

type Registration = keyof typeof t.registrations;

interface AgentCard {
  description?: string;
  url?: string;
  supportedInterfaces?: { url: string }[];
  additionalInterfaces?: { url: string }[];
  skills?: { id: string; name?: string; description?: string }[];
  registrationType?: Registration;
}

interface Content {
  /** As it was published. */
  card: AgentCard;
  /** As clients get it. */
  live: AgentCard;
}

const EXAMPLE = {
  description: "",
  url: "https://agent.example.com",
  protocolVersion: "0.3.0",
  preferredTransport: "JSONRPC",
  capabilities: {},
  defaultInputModes: ["text"],
  defaultOutputModes: ["text"],
  skills: [],
};

/** Omits what the form has own fields for, and what the server adds. */
const editable = (card: AgentCard) => ({
  ...card,
  name: undefined,
  version: undefined,
  registrationType: undefined,
  latestVersion: undefined,
});

function View({ content: { card, live } }: { content: Content }) {
  const interfaces = [
    live,
    ...(live.supportedInterfaces ?? []),
    ...(live.additionalInterfaces ?? []),
  ];
  const urls = new Set(interfaces.flatMap(({ url }) => url ?? []));
  return (
    <>
      <Card title={t.agentCard}>
        <Facts
          items={[
            [common.description, card.description],
            [t.registration, live.registrationType && t.registrations[live.registrationType]],
            [
              t.endpoints,
              [...urls].map((url) => (
                <div key={url}>
                  <Name>{url}</Name>
                </div>
              )),
            ],
          ]}
        />
        <Collapsed title="JSON" text={toJson(card)} />
      </Card>
      {!!card.skills?.length && (
        <Card title={t.agentSkills} flush>
          <Table
            label={t.agentSkills}
            rows={card.skills}
            rowKey={({ id }) => id}
            columns={[
              {
                header: common.name,
                kind: "name",
                cell: ({ id, name }) => <span class="name">{name ?? id}</span>,
              },
              {
                header: common.description,
                cell: ({ description }) => <span class="name">{description}</span>,
              },
            ]}
          />
        </Card>
      )}
    </>
  );
}

export const agentCards = defineKind<Content>({
  id: "a2a",
  nameField: "agentName",
  hasLifecycle: false,
  async loadResource(get) {
    const list = (await get("/version/list")) as {
      version: string;
      updatedAt?: string;
      latest?: boolean;
    }[];
    const latest = list.find((each) => each.latest)?.version;
    const versions = list.map(({ version, updatedAt }): Version => ({
      version,
      status: "online",
      updateTime: updatedAt,
    }));
    return { versions: versions.reverse(), labels: latest ? { latest } : undefined };
  },
  async loadContent(get, { version }) {
    const [card, live] = await Promise.all([
      get("", { version, registrationType: "URL" }) as Promise<AgentCard>,
      get("", { version }) as Promise<AgentCard>,
    ]);
    return { card, live };
  },
  View,
  Fields: ({ bind }) => (
    <>
      <SelectField
        label={t.registration}
        options={Object.entries(t.registrations).map(([value, label]) => ({ value, label }))}
        {...bind("registrationType")}
      />
      <TextAreaField
        label={t.agentCard}
        hint={t.agentCardHint}
        rows={14}
        mono
        required
        {...bind("card")}
      />
    </>
  ),
  toForm: (content) => ({
    card: toJson(content ? editable(content.card) : EXAMPLE),
    registrationType: content?.live.registrationType ?? "URL",
  }),
  toRequest: ({ name, version, card, registrationType }) => ({
    agentCard: JSON.stringify({ ...parseField(t.agentCard, card), name, version }),
    registrationType,
    setAsLatest: true,
  }),
});
