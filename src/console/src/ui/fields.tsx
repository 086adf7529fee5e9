import type { ComponentChildren, InputHTMLAttributes, TextareaHTMLAttributes } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import Search from "~icons/search";
import { findSecrets, secretsRevealed } from "@/lib/secrets";
import { useStore } from "@/lib/store";
import { classes } from "./classes";
import { SecretsToggle } from "./secrets";

const DEBOUNCE_MS = 200;

interface FieldProps {
  label: string;
  hint?: ComponentChildren;
  error?: string | false;
  /** For toolbars and tables: only screen readers get the label. */
  inline?: boolean;
}

interface ValueProps<T = string> extends FieldProps {
  value: T;
  onChange: (value: T) => void;
  mono?: boolean;
}

interface ControlAttributes {
  id: string;
  "aria-describedby": string | undefined;
  "aria-invalid": true | undefined;
}

/** A label, hint and error around any control. */
export function Field({
  label,
  hint,
  error,
  inline,
  children,
}: FieldProps & { children: (attributes: ControlAttributes) => ComponentChildren }) {
  const id = useId();
  const note = error || hint;
  return (
    <div class={classes("field", inline && "field-inline")}>
      <label for={id} class={inline ? "sr-only" : undefined}>
        {label}
      </label>
      {children({
        id,
        "aria-describedby": note ? `${id}-note` : undefined,
        "aria-invalid": error ? true : undefined,
      })}
      {note && (
        <p id={`${id}-note`} class={error ? "field-error" : "field-hint"}>
          {note}
        </p>
      )}
    </div>
  );
}

type Native<T> = Omit<T, keyof ValueProps | "role">;

/** A control that contains a secret is masked as a whole, unless it has the focus. */
const useMasked = (value: string) => !useStore(secretsRevealed) && findSecrets(value).length > 0;

export function TextField({
  label,
  hint,
  error,
  inline,
  mono,
  onChange,
  ...native
}: ValueProps & Native<InputHTMLAttributes<HTMLInputElement>> & { list?: string }) {
  const isMasked = useMasked(native.value);
  return (
    <Field {...{ label, hint, error, inline }}>
      {(attributes) => (
        <input
          autocomplete="off"
          spellcheck={false}
          data-masked={isMasked}
          {...(native as object)}
          {...attributes}
          class={classes("input", mono && "mono")}
          onInput={(event) => onChange(event.currentTarget.value)}
        />
      )}
    </Field>
  );
}

export function TextAreaField({
  label,
  hint,
  error,
  inline,
  mono,
  onChange,
  ...native
}: ValueProps & Native<TextareaHTMLAttributes<HTMLTextAreaElement>>) {
  const isMasked = useMasked(native.value);
  return (
    <Field {...{ label, hint, error, inline }}>
      {(attributes) => (
        <>
          <textarea
            rows={3}
            data-masked={isMasked}
            spellcheck={false}
            {...native}
            {...attributes}
            class={classes("input", mono && "mono")}
            onInput={(event) => onChange(event.currentTarget.value)}
          />
          <SecretsToggle text={native.value} />
        </>
      )}
    </Field>
  );
}

interface SelectProps<T extends string> extends ValueProps<T> {
  options: readonly { value: T; label: string; disabled?: boolean }[];
  disabled?: boolean;
  required?: boolean;
}

export function SelectField<T extends string>({
  options,
  value,
  onChange,
  disabled,
  required,
  ...field
}: SelectProps<T>) {
  return (
    <Field {...field}>
      {(attributes) => (
        <select
          {...attributes}
          class="input"
          value={value}
          disabled={disabled}
          required={required}
          onChange={(event) => onChange(event.currentTarget.value as T)}
        >
          {options.map((option) => (
            <option key={option.value} value={option.value} disabled={option.disabled}>
              {option.label}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

interface CheckboxProps {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
  hint?: string;
  inline?: boolean;
  indeterminate?: boolean;
  disabled?: boolean;
}

export function Checkbox({
  label,
  hint,
  inline,
  onChange,
  indeterminate = false,
  ...native
}: CheckboxProps) {
  return (
    <label class="checkbox">
      <input
        type="checkbox"
        {...native}
        indeterminate={indeterminate}
        onChange={(event) => onChange(event.currentTarget.checked)}
      />
      <span class={inline ? "sr-only" : undefined}>
        {label}
        {hint && <span class="field-hint"> {hint}</span>}
      </span>
    </label>
  );
}

/** A filter that reports its text once typing pauses. */
export function SearchField({
  label,
  value,
  onChange,
  placeholder = label,
}: ValueProps & { placeholder?: string }) {
  const [text, setText] = useState(value);
  const reported = useRef(value);
  const timer = useRef<number>(undefined);
  useLayoutEffect(() => {
    if (value === reported.current) return;
    reported.current = value;
    clearTimeout(timer.current);
    setText(value);
  }, [value]);
  // The cleanup of `useEffect` runs after the next paint, so the timer could filter the next page.
  useLayoutEffect(() => () => clearTimeout(timer.current), []);
  const input = (next: string) => {
    setText(next);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => onChange((reported.current = next)), DEBOUNCE_MS);
  };
  return (
    <div class="search-field">
      <Search size={15} />
      <input
        class="input"
        type="search"
        aria-label={label}
        placeholder={placeholder}
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={(event) => input(event.currentTarget.value)}
      />
    </div>
  );
}
