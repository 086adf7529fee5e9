import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import Calendar from "~icons/calendar";
import ChevronLeft from "~icons/chevron-left";
import ChevronRight from "~icons/chevron-right";
import ZoomOut from "~icons/zoom-out";
import { formatTime } from "@/lib/format";
import { setQuery } from "@/lib/router";
import { Alert, Button, Dialog, SelectField, TextField, Toolbar, openDialog } from "@/ui";
import { serverNow } from "./clock";
import {
  type Period,
  type Range,
  formatPeriod,
  formatZone,
  isValid,
  periodOf,
  selectPeriod,
} from "./range";
import { t } from "./texts";

const toInput = (time: number) => formatTime(time).replace(" ", "T");

function PeriodDialog({ initial, close }: { initial: Period; close: () => void }) {
  const [since, setSince] = useState(toInput(initial.since));
  const [until, setUntil] = useState(toInput(initial.until));
  const period = { since: Date.parse(since), until: Date.parse(until) };
  const field = { type: "datetime-local", step: 1, required: true } as const;

  const submit = () => {
    close();
    selectPeriod(period);
  };
  const footer = (
    <Button type="submit" variant="primary" disabled={!isValid(period)}>
      {t.apply}
    </Button>
  );
  return (
    <Dialog title={t.range} onClose={close} onSubmit={submit} footer={footer}>
      <TextField {...field} label={t.from} value={since} onChange={setSince} />
      <TextField
        {...field}
        label={t.to}
        value={until}
        onChange={setUntil}
        hint={t.zone(formatZone(initial.until))}
        error={period.since >= period.until && t.endsBeforeStart}
      />
    </Dialog>
  );
}

/** `children` are further controls of the toolbar. */
export function RangePicker({ range, children }: { range: Range; children?: ComponentChildren }) {
  const period = periodOf(range);
  const presets = Object.entries(t.presets).map(([value, label]) => ({ value, label }));
  const isPreset = !range.until && presets.some(({ value }) => value === range.since);
  const custom = range.until ? formatPeriod(period) : t.sinceTime(formatTime(period.since));

  /** Moves the end and scales the length, both in multiples of the length. Stops at the present. */
  const move = (shift: number, scale: number) => {
    const { since, until } = periodOf(range);
    const span = until - since;
    const end = Math.min(until + shift * span, serverNow());
    selectPeriod({ since: end - scale * span, until: end });
  };
  const edit = () =>
    void openDialog((close) => <PeriodDialog initial={periodOf(range)} close={() => close()} />);
  return (
    <div class="timeline-range">
      <Toolbar>
        <SelectField
          inline
          label={t.range}
          value={isPreset ? range.since : ""}
          options={isPreset ? presets : [{ value: "", label: custom }, ...presets]}
          onChange={(since) => setQuery({ since, until: null })}
        />
        <Button icon={Calendar} onClick={edit}>
          {t.setTimes}
        </Button>
        <span class="row row-nowrap">
          <Button icon={ChevronLeft} label={t.earlier} onClick={() => move(-1, 1)} />
          <Button icon={ZoomOut} label={t.zoomOut} onClick={() => move(1, 3)} />
          <Button
            icon={ChevronRight}
            label={t.later}
            disabled={!range.until}
            onClick={() => move(1, 1)}
          />
        </span>
        {children}
        <span class="muted small" title={t.zone(formatZone(period.until))}>
          {formatZone(period.until)}
        </span>
      </Toolbar>
      {range.isFallback && <Alert tone="warning">{t.invalidRange}</Alert>}
    </div>
  );
}
