import Keyboard from "~icons/keyboard";
import SunMoon from "~icons/sun-moon";
import type { Section } from "@/lib/router";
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
        {listedEntries(me).map(({ title, icon: Icon, startsGroup, tabs, first }) => (
          <a
            key={first}
            class={classes(startsGroup && "sidebar-gap")}
            href={sectionUrl(first, scope)}
            aria-current={current && tabs.includes(current) ? "page" : undefined}
            onClick={onNavigate}
          >
            <Icon size={17} />
            {title}
          </a>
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
