import { useEffect, useState } from "preact/hooks";
import Keyboard from "~icons/keyboard";
import SunMoon from "~icons/sun-moon";
import { type Section, currentHash } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Button } from "@/ui";
import { classes } from "@/ui/classes";
import { Brand, LanguageButton } from "./Brand";
import { listedEntries, sectionUrl } from "./sections";
import { openShortcuts } from "./Shortcuts";
import { t } from "./texts";

const THEME_KEY = "nacre.theme";

const savedTheme = localStorage.getItem(THEME_KEY);
if (savedTheme) document.documentElement.dataset.theme = savedTheme;

/** Switching back to the system's theme follows the system again. */
function switchTheme() {
  const { dataset } = document.documentElement;
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (dataset.theme ?? system) === "dark" ? "light" : "dark";
  if (next === system) {
    delete dataset.theme;
    localStorage.removeItem(THEME_KEY);
  } else {
    dataset.theme = next;
    localStorage.setItem(THEME_KEY, next);
  }
}

interface EntryProps {
  entry: ReturnType<typeof listedEntries>[number];
  scope: string;
  isCurrent: boolean;
  onNavigate: () => void;
}

/** Under a mouse, an entry lists its tabs beside it, so that each is one click away. */
function Entry({ entry, scope, isCurrent, onNavigate }: EntryProps) {
  const { title, icon: Icon, startsGroup, tabs, first } = entry;
  const [position, setPosition] = useState<{ top: string; left: string }>();
  const close = () => setPosition(undefined);
  useEffect(() => {
    if (!position) return;
    const close = () => setPosition(undefined);
    const unsubscribe = currentHash.subscribe(close);
    addEventListener("keydown", close);
    return () => {
      unsubscribe();
      removeEventListener("keydown", close);
    };
  }, [position]);

  function open({ pointerType, currentTarget }: PointerEvent & { currentTarget: HTMLElement }) {
    if (position || pointerType !== "mouse" || isCurrent || tabs.length < 2) return;
    const { top, right } = currentTarget.getBoundingClientRect();
    setPosition({ top: `${top}px`, left: `${right}px` });
  }
  return (
    <div class={classes(startsGroup && "sidebar-gap")} onPointerMove={open} onPointerLeave={close}>
      <a
        href={sectionUrl(first, scope)}
        aria-current={isCurrent ? "page" : undefined}
        onClick={onNavigate}
      >
        <Icon size={17} />
        {title}
      </a>
      {position && !isCurrent && (
        <div class="sidebar-flyout" role="group" aria-label={t.tabsOf(title)} style={position}>
          {tabs.map((tab) => (
            <a key={tab} href={sectionUrl(tab, scope)} onClick={onNavigate}>
              {t.sections[tab]}
            </a>
          ))}
        </div>
      )}
    </div>
  );
}

export function Sidebar({
  current,
  scope,
  onNavigate,
}: {
  current?: Section;
  scope: string;
  onNavigate: () => void;
}) {
  const me = useMe();
  return (
    <aside class="sidebar">
      <a class="sidebar-home" href="#/" onClick={onNavigate}>
        <Brand />
      </a>
      <nav aria-label={t.navigation}>
        {listedEntries(me).map((entry) => (
          <Entry
            key={entry.first}
            entry={entry}
            scope={scope}
            isCurrent={current !== undefined && entry.tabs.includes(current)}
            onNavigate={onNavigate}
          />
        ))}
      </nav>
      <div class="sidebar-footer">
        <Button small variant="ghost" icon={SunMoon} label={t.switchTheme} onClick={switchTheme} />
        <Button small variant="ghost" icon={Keyboard} label={t.shortcuts} onClick={openShortcuts} />
        <span class="grow" />
        <LanguageButton />
      </div>
    </aside>
  );
}
