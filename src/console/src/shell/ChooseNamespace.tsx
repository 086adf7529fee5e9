import Layers from "~icons/layers";
import { type Section, navigate, urlInNamespace } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Card, Empty, NamespaceChoice, Page } from "@/ui";
import { t } from "./texts";

/** Stands in for a page that needs one namespace while all are selected. */
export function ChooseNamespace({ section }: { section: Section }) {
  const namespaces = useMe().namespaces.map(({ namespace }) => namespace);
  const open = (id: string) => navigate(urlInNamespace(id));
  return (
    <Page title={t.sections[section]}>
      <Card>
        <Empty
          icon={Layers}
          title={common.chooseNamespace}
          action={<NamespaceChoice namespaces={namespaces} onChoose={open} />}
        >
          {t.needsNamespace}
        </Empty>
      </Card>
    </Page>
  );
}
