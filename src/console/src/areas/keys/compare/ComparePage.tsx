import ArrowLeftRight from "~icons/arrow-left-right";
import { type PageProps, navigate, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Button, Card, Empty, NamespaceBadge, Page, SearchField, SelectField, Tabs } from "@/ui";
import { FileDifferences } from "../../configs/FileDifferences";
import { t as configTexts } from "../../configs/texts";
import { compareUrl } from "../api";
import { NamespaceField } from "../parts";
import { t } from "../texts";
import { Pairs } from "./Pairs";

export function ComparePage({ namespace, params, query }: PageProps) {
  // The top bar selects the source, and may have moved it to the target.
  const other = params.other === namespace ? "" : (params.other ?? "");
  const me = useMe();
  const showsFiles = query.get("view") === "files";
  const hasOthers = me.namespaces.some((each) => each.namespace !== namespace);

  function open(source: string, target: string) {
    const kept = new URLSearchParams(
      [...query].filter(([name]) => name !== "from" && name !== "status"),
    );
    navigate([compareUrl(source, target), kept.toString()].filter(Boolean).join("?"));
  }
  const bind = (name: string) => ({
    value: query.get(name) ?? "",
    onChange: (value: string) => setQuery({ [name]: value, from: null }, { replace: true }),
  });

  const tabs = [
    {
      label: t.byKey,
      active: !showsFiles,
      onClick: () => setQuery({ view: null, status: null, from: null }),
    },
    { label: t.byFile, active: showsFiles, onClick: () => setQuery({ view: "files" }) },
  ];
  const statuses = [
    { value: "", label: configTexts.allDifferences },
    { value: "both", label: configTexts.different },
    { value: "here", label: configTexts.onlyIn(me.namespaceName(namespace)) },
    { value: "there", label: configTexts.onlyIn(me.namespaceName(other)) },
  ];
  return (
    <Page
      title={configTexts.compare}
      subtitle={showsFiles ? configTexts.compareHint : t.compareHint}
    >
      <Card flush>
        <Tabs label={configTexts.compare} items={tabs} />
        <div class="key-form">
          <div class="field key-source">
            <span>{t.sourceNamespace}</span>
            <NamespaceBadge namespace={namespace} />
          </div>
          <Button
            icon={ArrowLeftRight}
            label={t.swap}
            disabled={!other}
            onClick={() => open(other, namespace)}
          />
          <NamespaceField
            label={configTexts.targetNamespace}
            none={configTexts.selectNamespace}
            except={namespace}
            value={other}
            onChange={(id) => open(namespace, id)}
          />
          {other && <SearchField label={configTexts.dataId} {...bind("name")} />}
          {other && <SearchField label={common.group} {...bind("group")} />}
          {other && showsFiles && (
            <SelectField inline label={common.status} options={statuses} {...bind("status")} />
          )}
        </div>
        {other && showsFiles && (
          <FileDifferences namespace={namespace} other={other} filter={query} />
        )}
      </Card>
      {other && !showsFiles && <Pairs source={namespace} target={other} filter={query} />}
      {!other && (
        <Empty
          icon={ArrowLeftRight}
          title={hasOthers ? configTexts.compareEmpty : configTexts.noOtherNamespace}
        >
          {t.compareTwoHint}
        </Empty>
      )}
    </Page>
  );
}
