import type { ResourceKey } from "@/lib/router";
import { common } from "@/lib/texts";
import { Card, SelectField, TextField } from "@/ui";
import { FORMATS } from "../api";
import { AddressPicker } from "../audience/AddressPicker";
import { t } from "../texts";
import type { Errors, Fields, Mode } from "./form";

const EXAMPLES = { beta: "10.0.0.1, 10.0.0.2", tag: "canary", tagv2: "zone=north && tier=web,api" };

interface Props {
  config: ResourceKey;
  mode: Mode;
  allowsGray: boolean;
  fields: Fields;
  errors: Errors;
  onChange: (edits: Partial<Fields>) => void;
}

export function FieldsCard({
  config,
  mode: { kind },
  allowsGray,
  fields,
  errors,
  onChange,
}: Props) {
  const { audience } = fields;
  const bind = (name: keyof Fields) => ({
    value: fields[name],
    error: errors[name],
    onChange: (value: string) => onChange({ [name]: value }),
  });
  const audiences = (["all", "beta", "tag", "tagv2"] as const)
    .filter((value) => value !== "all" || kind === "edit")
    .filter((value) => allowsGray || value === "all" || value === audience)
    .map((value) => ({ value, label: t.audiences[value] }));
  return (
    <Card>
      <div class="config-fields">
        {kind === "create" ? (
          <>
            <div class="config-field-wide">
              <TextField label={t.dataId} placeholder="application.yaml" {...bind("name")} />
            </div>
            <TextField label={common.group} {...bind("group")} />
          </>
        ) : (
          <SelectField
            label={t.publishTo}
            options={audiences}
            disabled={kind === "gray"}
            value={audience}
            onChange={(audience) => onChange({ audience, expression: "" })}
          />
        )}
        {audience === "all" ? (
          <>
            <SelectField
              label={t.format}
              options={FORMATS.map((value) => ({ value, label: value }))}
              {...bind("type")}
            />
            <TextField label={t.application} maxLength={128} {...bind("appName")} />
            <TextField label={t.tags} placeholder={t.tagsPlaceholder} {...bind("configTags")} />
            <div class="config-field-wide">
              <TextField label={common.description} maxLength={128} {...bind("desc")} />
            </div>
          </>
        ) : (
          <>
            {audience === "tagv2" && (
              <TextField
                key="name"
                label={t.releaseName}
                readOnly={kind === "gray"}
                {...bind("grayName")}
              />
            )}
            <div key="rule" class="config-field-wide">
              {/* A tag is part of its release's name. */}
              <TextField
                mono
                label={t.ruleTypes[audience]}
                placeholder={EXAMPLES[audience]}
                hint={t.ruleHints[audience]}
                readOnly={kind === "gray" && audience === "tag"}
                {...bind("expression")}
              />
            </div>
            {audience === "tagv2" && (
              <TextField
                key="priority"
                label={t.priority}
                hint={t.priorityHint}
                {...bind("priority")}
              />
            )}
          </>
        )}
      </div>
      {audience === "beta" && (
        <AddressPicker
          config={config}
          value={fields.expression}
          onChange={(expression) => onChange({ expression })}
        />
      )}
    </Card>
  );
}
