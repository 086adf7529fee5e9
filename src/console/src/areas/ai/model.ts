// What the five types of the AI registry have in common.

import type { ComponentType } from "preact";
import { type Options, api } from "@/lib/api";
import { listUrl } from "@/lib/router";
import type { Keys, Method, Only, Params, Path } from "@/lib/routes";
import { t } from "./texts";

export type Status = keyof typeof t.statuses;
export type Scope = keyof typeof t.scopes;

export interface Version {
  version: string;
  status: Status;
  author?: string;
  commitMsg?: string;
  updateTime?: number | string;
}

export interface Resource {
  description?: string;
  owner?: string;
  scope?: Scope;
  enable?: boolean;
  /** Includes `latest`. */
  labels?: Record<string, string>;
  writable?: boolean;
  versions: Version[];
}

/** The texts of a form's fields. */
export type Form = Record<string, string | undefined>;

export interface FieldsProps {
  namespace: string;
  form: Form;
  /** The properties that bind a control to a field. */
  bind: (field: string) => { value: string; onChange: (value: string) => void };
}

type Prefix = `console/ai/${keyof typeof t.kinds}`;
type SuffixOf<P> = P extends `${Prefix}${infer S}` ? S : never;

/** A path below that of a type of resource, for which some type has a route. */
export type Suffix<M extends Method> = SuffixOf<Path<M>>;

/** The parameters that this route has for any type, because the pages serve all types. */
export type Values<M extends Method, S extends string = Suffix<M>> = Partial<
  Record<Keys<Params<M, `${Prefix}${S}`>>, string | number | boolean | null>
>;

/** The parameters with which a version is created or edited. */
export type VersionValues = Values<"POST" | "PUT", "" | "/draft">;

type Send<M extends Method, T = unknown> = <S extends Suffix<M>, V extends Values<M, S>>(
  path: S,
  values?: Only<V, Values<M, S>>,
) => Promise<T>;

type Get = Send<"GET">;

/** A type of resource, whose versions have the content `C`. */
export interface Kind<C = unknown> {
  /** Its path in the API and in the console. */
  id: keyof typeof t.kinds;
  nameField: keyof Values<"DELETE", "">;
  /** Without it, a new version is online immediately and stays so. */
  hasLifecycle: boolean;
  hasArchive?: boolean;
  loadResource(get: Get): Promise<Resource>;
  loadContent(get: Get, version: Version): Promise<C>;
  View: ComponentType<{ content: C }>;
  Fields: ComponentType<FieldsProps>;
  toForm(content?: C): Form;
  /** The form also has `name` and `version`. What it does not show is kept from `base`. */
  toRequest(form: Form, base?: C): VersionValues;
}

/** Erases the content type: the pages only pass a kind's content back to that kind. */
export const defineKind = <C>(kind: Kind<C>) => kind as unknown as Kind;

export interface Target {
  kind: Kind;
  namespace: string;
  name: string;
}

export const kindUrl = (namespace: string, kind: Kind) => `${listUrl(namespace, "ai")}/${kind.id}`;

export function resourceUrl({ kind, namespace, name }: Target, version?: string): string {
  const url = `${kindUrl(namespace, kind)}/${encodeURIComponent(name)}`;
  return version ? `${url}?version=${encodeURIComponent(version)}` : url;
}

/** Requests about one resource. Paths are relative to that of its type. */
export function requests({ kind, namespace, name }: Target, signal?: AbortSignal) {
  type Unchecked<T> = (path: never, values: never, options: Options) => Promise<T>;
  const bind =
    <T>(send: Unchecked<T>) =>
    (path: string, values?: object) => {
      const named = { namespaceId: namespace, [kind.nameField]: name, ...values };
      // `Send` has checked the path and the values, as far as that is possible for any type.
      return send(`console/ai/${kind.id}${path}` as never, named as never, { signal });
    };
  return {
    get: bind(api.get) as Get,
    file: bind(api.file) as Send<"GET", Blob>,
    post: bind(api.post) as Send<"POST">,
    put: bind(api.put) as Send<"PUT">,
    delete: bind(api.delete) as Send<"DELETE">,
    /** Creates or edits a version, which is a draft if the type has a lifecycle. */
    save: <V extends VersionValues>(isEdit: boolean, values: Only<V, VersionValues>) =>
      bind(isEdit ? api.put : api.post)(kind.hasLifecycle ? "/draft" : "", values),
  };
}

export const toJson = (value: unknown): string =>
  value == null ? "" : JSON.stringify(value, null, 2);

/** `undefined` for an empty field. The error names the field. */
export function parseField<T = object>(label: string, text = ""): T | undefined {
  try {
    return text.trim() ? (JSON.parse(text) as T) : undefined;
  } catch (error) {
    throw new Error(t.invalidJson(label, (error as Error).message), { cause: error });
  }
}
