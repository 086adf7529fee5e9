// Skills and agent specs: a main file and further files.

import { Card, TextAreaField } from "@/ui";
import { type Kind, type Resource, type VersionValues, defineKind } from "../model";
import { Collapsed } from "../parts";
import { t } from "../texts";

interface Bundle {
  skillMd?: string;
  content?: string;
  resource?: Record<
    string,
    { name: string; type?: string; content?: string; metadata?: { encoding?: string } }
  >;
}

interface Format extends Pick<Kind, "id" | "nameField"> {
  /** The request's field for the whole bundle. */
  cardField: keyof VersionValues;
  /** The bundle's member for the main file. */
  member: "skillMd" | "content";
  fileName: string;
  placeholder: string;
}

const defineBundle = ({ cardField, member, fileName, placeholder, ...kind }: Format) =>
  defineKind<Bundle>({
    ...kind,
    hasLifecycle: true,
    hasArchive: true,
    loadResource: (get) => get("") as Promise<Resource>,
    loadContent: (get, { version }) => get("/version", { version }) as Promise<Bundle>,
    View: ({ content }) => (
      <Card title={fileName}>
        <pre class="code-block">{content[member]}</pre>
        {Object.entries(content.resource ?? {}).map(([id, file]) => (
          <Collapsed
            key={id}
            title={file.type ? `${file.type}/${file.name}` : file.name}
            text={file.metadata?.encoding === "base64" ? t.binaryFile : (file.content ?? "")}
          />
        ))}
      </Card>
    ),
    Fields: ({ bind }) => (
      <TextAreaField
        label={fileName}
        hint={t.otherFilesHint}
        placeholder={placeholder}
        rows={14}
        mono
        required
        {...bind("main")}
      />
    ),
    toForm: (bundle) => ({ main: bundle?.[member] }),
    toRequest: ({ name, main }, base) => ({
      [cardField]: JSON.stringify({ resource: base?.resource, name, [member]: main }),
    }),
  });

export const skills = defineBundle({
  id: "skills",
  nameField: "skillName",
  cardField: "skillCard",
  member: "skillMd",
  fileName: "SKILL.md",
  placeholder: "---\nname: code-review\ndescription: Reviews a change\n---\n",
});

export const agentSpecs = defineBundle({
  id: "agentspecs",
  nameField: "agentSpecName",
  cardField: "agentSpecCard",
  member: "content",
  fileName: "manifest.json",
  placeholder: '{"description": "Reviews a change"}',
});
