import { type ComponentChildren, Fragment } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import X from "~icons/x";
import { toError } from "@/lib/errors";
import { ALL_NAMESPACES, currentHash, matchPath, parseHash } from "@/lib/router";
import { Store, useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import { Button } from "./Button";
import { classes } from "./classes";
import { TextField } from "./fields";
import { ErrorAlert } from "./states";
import { NamespaceBadge } from "./text";

interface ModalProps {
  class?: string;
  label?: string;
  labelledBy?: string;
  /** Without it the modal cannot be dismissed. */
  onClose?: () => void;
  closesOnBackdrop?: boolean;
  children: ComponentChildren;
}

/** A native modal dialog that is open while it is mounted. */
export function Modal({ onClose, children, ...props }: ModalProps) {
  const element = useRef<HTMLDialogElement>(null);
  const isMounted = useRef(true);
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    const first = [
      "[autofocus]",
      ".dialog-body :is(input, select, textarea):not(:disabled, [readonly])",
    ];
    first
      .map((selector) => dialog?.querySelector<HTMLElement>(selector))
      .find(Boolean)
      ?.focus();
    return () => {
      isMounted.current = false;
      dialog?.close();
    };
  }, []);
  const cancel = (event: Event) => {
    // File inputs fire a bubbling `cancel` too.
    if (event.target !== element.current) return;
    event.preventDefault();
    onClose?.();
  };
  // Browsers close a dialog on a second Escape even if that is prevented.
  const reopen = () => isMounted.current && element.current?.showModal();
  return (
    <dialog
      ref={element}
      class={props.class}
      aria-label={props.label}
      aria-labelledby={props.labelledBy}
      onCancel={cancel}
      onClose={reopen}
      onClick={(event) => props.closesOnBackdrop && event.target === element.current && onClose?.()}
    >
      {children}
    </dialog>
  );
}

export interface DialogProps {
  title: string;
  onClose?: () => void;
  /** The namespaces that the dialog affects. For a form, the default is that of the page. */
  namespaces?: string[];
  wide?: boolean;
  footer?: ComponentChildren;
  children?: ComponentChildren;
}

export function Dialog({
  title,
  namespaces,
  onClose,
  wide,
  footer,
  children,
  onSubmit,
}: DialogProps & { onSubmit?: () => void }) {
  const id = useId();
  const submit = (event: Event) => {
    event.preventDefault();
    onSubmit?.();
  };
  return (
    <Modal class={classes("dialog", wide && "dialog-wide")} labelledBy={id} onClose={onClose}>
      <form onSubmit={submit}>
        <div class="dialog-header">
          <div class="row">
            <h2 id={id}>{title}</h2>
            {namespaces?.map((namespace) => (
              <NamespaceBadge key={namespace} namespace={namespace} />
            ))}
          </div>
          {onClose && (
            <Button small variant="ghost" icon={X} label={common.close} onClick={onClose} />
          )}
        </div>
        <div class="dialog-body stack">{children}</div>
        {footer && <div class="dialog-footer">{footer}</div>}
      </form>
    </Modal>
  );
}

export interface FormDialogProps extends DialogProps {
  onClose: () => void;
  /** The dialog closes when this succeeds, unless it returns `false`. */
  onSubmit: () => unknown;
  submitLabel?: string;
  submitDisabled?: boolean;
  danger?: boolean;
}

function pageNamespaces(): string[] {
  const namespace = matchPath("ns/:namespace/:rest*", parseHash(location.hash).path)?.namespace;
  return namespace && namespace !== ALL_NAMESPACES ? [namespace] : [];
}

const reveal = (element: Element | null) => element?.scrollIntoView({ block: "nearest" });

/** A form that stays open, with its input and the error, if submitting fails. */
export function FormDialog({ onSubmit, onClose, children, footer, ...props }: FormDialogProps) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Error>();
  async function submit() {
    if (busy || props.submitDisabled) return;
    setBusy(true);
    setError(undefined);
    try {
      if ((await onSubmit()) !== false) onClose();
    } catch (thrown) {
      setError(toError(thrown));
    } finally {
      setBusy(false);
    }
  }
  const buttons = (
    <>
      {footer}
      <Button onClick={onClose} disabled={busy}>
        {common.cancel}
      </Button>
      <Button
        type="submit"
        variant={props.danger ? "danger" : "primary"}
        busy={busy}
        disabled={props.submitDisabled}
      >
        {props.submitLabel ?? common.save}
      </Button>
    </>
  );
  return (
    <Dialog
      title={props.title}
      namespaces={props.namespaces ?? pageNamespaces()}
      wide={props.wide}
      onClose={() => busy || onClose()}
      onSubmit={submit}
      footer={buttons}
    >
      {children}
      {error && (
        <div ref={reveal}>
          <ErrorAlert error={error} />
        </div>
      )}
    </Dialog>
  );
}

interface OpenDialog {
  id: number;
  path: string;
  content: ComponentChildren;
  close: () => void;
}

const dialogs = new Store<OpenDialog[]>([]);
let lastId = 0;

// A dialog belongs to the page that opened it.
currentHash.subscribe(() => {
  const { path } = parseHash(currentHash.get());
  for (const dialog of dialogs.get()) if (dialog.path !== path) dialog.close();
});

/** Shows a dialog until it calls `close` or the user leaves the page, and resolves then. */
export function openDialog(render: (close: () => void) => ComponentChildren): Promise<void> {
  return new Promise((resolve) => {
    const id = ++lastId;
    const close = () => {
      dialogs.set(dialogs.get().filter((each) => each.id !== id));
      resolve();
    };
    const { path } = parseHash(location.hash);
    dialogs.set([...dialogs.get(), { id, path, content: render(close), close }]);
  });
}

export function Dialogs() {
  return (
    <>
      {useStore(dialogs).map(({ id, content }) => (
        <Fragment key={id}>{content}</Fragment>
      ))}
    </>
  );
}

export interface Confirmation extends Pick<DialogProps, "title" | "namespaces"> {
  /** What the action affects, and whether it can be undone. */
  reach: ComponentChildren;
  /** The label of the confirming button. */
  action: string;
  danger?: boolean;
  typeToConfirm?: string;
  /** Runs with the dialog open, so that an error is displayed in it. */
  run?: () => Promise<unknown>;
}

function ConfirmDialog(
  props: Confirmation & { onConfirm: () => Promise<void>; close: () => void },
) {
  const [typed, setTyped] = useState("");
  const { typeToConfirm } = props;
  return (
    <FormDialog
      title={props.title}
      namespaces={props.namespaces}
      submitLabel={props.action}
      danger={props.danger}
      submitDisabled={typeToConfirm !== undefined && typed !== typeToConfirm}
      onSubmit={props.onConfirm}
      onClose={props.close}
    >
      <div class="stack">{props.reach}</div>
      {typeToConfirm !== undefined && (
        <TextField label={common.typeToConfirm(typeToConfirm)} value={typed} onChange={setTyped} />
      )}
    </FormDialog>
  );
}

/** Resolves with whether the user confirmed and `run` succeeded. */
export async function confirm(confirmation: Confirmation): Promise<boolean> {
  let confirmed = false;
  const onConfirm = async () => {
    await confirmation.run?.();
    confirmed = true;
  };
  await openDialog((close) => (
    <ConfirmDialog {...confirmation} onConfirm={onConfirm} close={close} />
  ));
  return confirmed;
}
