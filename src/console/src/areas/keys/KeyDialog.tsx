import { useState } from "preact/hooks";
import type { KeyEdit, KeyEntry } from "@/lib/messages";
import { secretsOfValue, secretsRevealed } from "@/lib/secrets";
import { useStore } from "@/lib/store";
import {
  Alert,
  Checkbox,
  FormDialog,
  SecretsToggle,
  SelectField,
  TextAreaField,
  TextField,
  openDialog,
} from "@/ui";
import { classes } from "@/ui/classes";
import { idOfKey, labelOfKey } from "./api";
import { t } from "./texts";

interface Props {
  namespace: string;
  /** The key to edit. Without it, the dialog asks for a new key. */
  entry?: KeyEntry;
  /** What the configuration has, for a new key. */
  existing?: { keys: KeyEntry[]; profiles: string[] };
  submitLabel: string;
  /** The dialog stays open, with its input, if this fails or returns `false`. */
  onSubmit: (edit: KeyEdit) => unknown;
}

function KeyDialog({ entry, existing, close, ...props }: Props & { close: () => void }) {
  const profiles = existing?.profiles ?? [];
  const [key, setKey] = useState("");
  const [profile, setProfile] = useState(profiles[0] ?? "");
  const [value, setValue] = useState(entry?.value.text ?? "");
  const [isList, setIsList] = useState(["list", "map"].includes(entry?.value.kind ?? ""));
  const isRevealed = useStore(secretsRevealed);

  const name = entry ? { profile: entry.profile, key: entry.key } : { profile, key: key.trim() };
  const isTaken = !entry && existing?.keys.some((each) => idOfKey(each) === idOfKey(name));
  const isSecret = entry ? entry.value.masked !== null : secretsOfValue(name.key, value).length > 0;
  const isMultiline = isList || value.includes("\n");

  function submitOnEnter(event: KeyboardEvent) {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing || isMultiline) return;
    event.preventDefault();
    (event.target as HTMLTextAreaElement).form?.requestSubmit();
  }

  return (
    <FormDialog
      title={entry ? t.editKey(labelOfKey(entry)) : t.addKey}
      namespaces={[props.namespace]}
      submitLabel={props.submitLabel}
      submitDisabled={!name.key || isTaken || value === entry?.value.text}
      onSubmit={() => props.onSubmit({ ...name, action: isList ? "set-json" : "set", value })}
      onClose={close}
    >
      {!entry && (
        <TextField
          mono
          label={t.key}
          placeholder="pool.size"
          error={isTaken && t.keyTaken}
          value={key}
          onChange={setKey}
        />
      )}
      {!entry && profiles.some(Boolean) && (
        <SelectField
          label={t.profile}
          options={profiles.map((value) => ({ value, label: value || t.everyProfile }))}
          value={profile}
          onChange={setProfile}
        />
      )}
      <div class={classes("key-input", isSecret && !isRevealed && "key-secret-input")}>
        <TextAreaField
          mono
          rows={isMultiline ? 8 : 2}
          label={t.value}
          hint={isList ? t.listHint : t.valueHint}
          value={value}
          onChange={setValue}
          onKeyDown={submitOnEnter}
          onFocus={({ currentTarget }) => value === entry?.value.text && currentTarget.select()}
        />
        <SecretsToggle text={isSecret ? undefined : value} />
      </div>
      {!isList && value !== value.trim() && <Alert tone="warning">{t.outerSpace}</Alert>}
      {!entry && <Checkbox label={t.isList} checked={isList} onChange={setIsList} />}
    </FormDialog>
  );
}

export const askForValue = (props: Props): void =>
  void openDialog((close) => <KeyDialog {...props} close={close} />);
