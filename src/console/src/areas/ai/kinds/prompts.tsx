import { common } from "@/lib/texts";
import { Card, Table, TextAreaField, TextField } from "@/ui";
import { type Resource, type Version, defineKind, parseField, toJson } from "../model";
import { t } from "../texts";

interface Prompt {
  template: string;
  commitMsg?: string;
  variables?: { name: string; defaultValue?: string; description?: string }[];
}

interface Governance extends Resource {
  versionDetails: (Version & { srcUser?: string; gmtModified?: number })[];
}

export const prompts = defineKind<Prompt>({
  id: "prompt",
  nameField: "promptKey",
  hasLifecycle: true,
  async loadResource(get) {
    const prompt = (await get("/governance")) as Governance;
    const versions = prompt.versionDetails.map((each) => ({
      ...each,
      author: each.srcUser,
      updateTime: each.gmtModified,
    }));
    return { ...prompt, versions };
  },
  loadContent: (get, { version }) => get("/version", { version }) as Promise<Prompt>,
  View: ({ content: { template, variables } }) => (
    <>
      <Card title={t.template}>
        <pre class="code-block">{template}</pre>
      </Card>
      {!!variables?.length && (
        <Card title={t.variables} flush>
          <Table
            label={t.variables}
            rows={variables}
            rowKey={({ name }) => name}
            columns={[
              {
                header: common.name,
                kind: "name",
                cell: ({ name }) => <code class="name">{name}</code>,
              },
              {
                header: t.defaultValue,
                cell: ({ defaultValue }) => <span class="name">{defaultValue}</span>,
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
  ),
  Fields: ({ bind }) => (
    <>
      <TextAreaField
        label={t.template}
        hint={t.templateHint}
        rows={10}
        mono
        required
        {...bind("template")}
      />
      <TextAreaField
        label={t.variables}
        placeholder='[{"name": "city", "defaultValue": "Paris"}]'
        mono
        {...bind("variables")}
      />
      <TextField label={t.comment} {...bind("commitMsg")} />
    </>
  ),
  toForm: (prompt) => ({
    template: prompt?.template,
    variables: prompt?.variables?.length ? toJson(prompt.variables) : "",
    commitMsg: prompt?.commitMsg,
  }),
  toRequest: ({ template, variables, commitMsg }) => ({
    template,
    commitMsg,
    variables: JSON.stringify(parseField(t.variables, variables) ?? []),
  }),
});
