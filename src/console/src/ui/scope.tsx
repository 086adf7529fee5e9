// What pages need to follow the namespace selector.

import Layers from "~icons/layers";
import { ALL_NAMESPACES, navigate, urlInAllNamespaces, urlInNamespace } from "@/lib/router";
import type { Coverage } from "@/lib/scope";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Button } from "./Button";
import { Dialog, openDialog } from "./Dialog";
import { Alert } from "./states";
import type { Column } from "./Table";
import { NamespaceName } from "./text";
import { toast } from "./toast";

interface NamespaceChoiceProps {
  namespaces: string[];
  onChoose: (namespace: string) => void;
}

/** Asks for one namespace while all are selected. None is chosen in advance. */
export function NamespaceChoice({ namespaces, onChoose }: NamespaceChoiceProps) {
  const me = useMe();
  return (
    <div class="row namespace-choice" role="group" aria-label={common.chooseNamespace}>
      {namespaces.map((id) => (
        <Button key={id} icon={Layers} onClick={() => onChoose(id)}>
          {me.namespaceTitle(id)}
        </Button>
      ))}
    </div>
  );
}

/** Runs `action` in the selected namespace. If all are selected, the user chooses one first. */
export function inOneNamespace(
  scope: string,
  namespaces: string[],
  action: (namespace: string) => unknown,
): void {
  const run = async (namespace: string) => action(namespace);
  const onChoose = (namespace: string) => void run(namespace).catch(toast.error);
  if (scope !== ALL_NAMESPACES) return onChoose(scope);

  void openDialog((close) => (
    <Dialog title={common.chooseNamespace} onClose={close}>
      <NamespaceChoice
        namespaces={namespaces}
        onChoose={(namespace) => {
          close();
          onChoose(namespace);
        }}
      />
    </Dialog>
  ));
}

/** Moves the selector to all namespaces. It is absent where that would show nothing more. */
export function AllNamespacesButton({ scope, onClick }: { scope: string; onClick?: () => void }) {
  const { namespaceIds, administrator } = useMe();
  const hasOthers = administrator || namespaceIds.some((id) => id !== scope);
  if (scope === ALL_NAMESPACES || !hasOthers) return null;

  function widen() {
    onClick?.();
    navigate(urlInAllNamespaces());
  }
  return (
    <Button icon={Layers} onClick={widen}>
      {common.inAllNamespaces}
    </Button>
  );
}

/** The column of a list of all namespaces. Each cell leads to the same list in its namespace. */
export const namespaceColumn = <T extends { namespace: string }>({
  isAll,
}: Coverage): Column<T> | false =>
  isAll && {
    header: common.namespace,
    cell: ({ namespace }) => (
      <a class="namespace-link" href={urlInNamespace(namespace)}>
        <NamespaceName id={namespace} />
      </a>
    ),
  };

export const OmittedNamespaces = ({ namespaces, omitted }: Coverage) =>
  omitted > 0 ? (
    <Alert tone="warning">{common.omittedNamespaces(namespaces.length, omitted)}</Alert>
  ) : null;
