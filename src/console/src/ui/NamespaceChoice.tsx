import Layers from "~icons/layers";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Button } from "./Button";
import { Dialog, openDialog } from "./Dialog";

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

export function chooseNamespace({ namespaces, onChoose }: NamespaceChoiceProps): void {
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
