import type { ComponentChildren } from "preact";
import CircleAlert from "~icons/circle-exclamation-point";
import CircleCheck from "~icons/circle-check";
import Inbox from "~icons/inbox";
import Info from "~icons/info";
import Lock from "~icons/lock";
import SearchX from "~icons/search-x";
import TriangleAlert from "~icons/triangle-exclamation-point";
import { ApiError, detailOf } from "@/lib/errors";
import type { Query } from "@/lib/query";
import { common } from "@/lib/texts";
import { Button } from "./Button";
import type { Icon, Tone } from "./types";

const ICONS: Record<Tone, Icon> = {
  neutral: Info,
  info: Info,
  success: CircleCheck,
  warning: TriangleAlert,
  danger: CircleAlert,
};

interface MessageProps {
  title?: string;
  action?: ComponentChildren;
  children?: ComponentChildren;
}

export function Alert({ tone = "info", title, action, children }: MessageProps & { tone?: Tone }) {
  const Icon = ICONS[tone];
  return (
    <div class={`alert tone-${tone}`} role={tone === "danger" ? "alert" : undefined}>
      <Icon size={16} />
      <div class="grow">
        {title && <strong>{title}</strong>}
        {children && <div>{children}</div>}
      </div>
      {action}
    </div>
  );
}

export function ErrorAlert({ error }: { error: Error }) {
  return (
    <Alert tone="danger" title={error.message}>
      {detailOf(error)}
    </Alert>
  );
}

export function Empty({
  title,
  icon: Icon = Inbox,
  tone = "neutral",
  action,
  children,
}: MessageProps & { icon?: Icon; tone?: Tone }) {
  return (
    <div class="empty">
      <span class={`empty-icon tone-${tone}`}>
        <Icon size={20} />
      </span>
      <strong>{title}</strong>
      {children && <div class="muted">{children}</div>}
      {action && <div class="row">{action}</div>}
    </div>
  );
}

interface NoResultsProps {
  onClear?: () => void;
  /** Further buttons. */
  children?: ComponentChildren;
}

export function NoResults({ onClear, children }: NoResultsProps) {
  const action = (onClear || children) && (
    <>
      {onClear && <Button onClick={onClear}>{common.clearFilters}</Button>}
      {children}
    </>
  );
  return (
    <Empty icon={SearchX} title={common.noResults} action={action}>
      {common.noResultsHint}
    </Empty>
  );
}

export function ErrorState({ error, onRetry }: { error: Error; onRetry?: () => void }) {
  const isForbidden = error instanceof ApiError && error.isForbidden;
  const action = onRetry && !isForbidden && <Button onClick={onRetry}>{common.retry}</Button>;
  return (
    <div role="alert">
      <Empty
        icon={isForbidden ? Lock : CircleAlert}
        tone={isForbidden ? "neutral" : "danger"}
        title={error.message}
        action={action}
      >
        {detailOf(error)}
      </Empty>
    </div>
  );
}

export function Loading({ rows = 4 }: { rows?: number }) {
  return (
    <div class="loading" aria-busy="true">
      <span class="sr-only">{common.loading}</span>
      {Array.from({ length: rows }, (_, index) => (
        <span key={index} class="skeleton" />
      ))}
    </div>
  );
}

/** Renders a query's data, or its loading or error state. */
export function Async<T>({
  query,
  children,
}: {
  query: Query<T>;
  children: (data: T) => ComponentChildren;
}) {
  const { data, error, loading, reload } = query;
  if (data === undefined)
    return error ? <ErrorState error={error} onRetry={reload} /> : <Loading />;
  // An unreachable server is reported once, above the page.
  const isReported = error instanceof ApiError && error.isUnreachable;
  return (
    <div class="async" aria-busy={loading}>
      {error && !isReported && (
        <Alert tone="warning" title={error.message}>
          {common.staleData} {detailOf(error)}
        </Alert>
      )}
      {children(data)}
    </div>
  );
}
