// The types with which tsc checks a request against the generated tables of routes.

import type { NacosRoutes } from "./nacosRoutes";
import type { OwnRoutes } from "./ownRoutes";

type Routes = OwnRoutes & NacosRoutes;

export type Method = "GET" | "POST" | "PUT" | "DELETE";

type PathIn<Key, M extends Method> = Key extends `${M} ${infer P}` ? P : never;

/** The paths that have a route for this method. They are relative to `v3/`. */
export type Path<M extends Method> = PathIn<keyof Routes, M>;

type Find<Key> = Key extends keyof Routes ? Routes[Key] : never;
type Route<M extends Method, P extends string> = Find<`${M} ${P}`>;

type ParamsOf<R> = R extends { parameters: infer V extends object } ? V : never;
type BodyOf<R> = R extends { body: infer B } ? B : never;
type DataOf<R> = R extends { response: infer D } ? D : unknown;

export type Params<M extends Method, P extends string> = ParamsOf<Route<M, P>>;

/** Some parameters of a GET route, for a function that adds the others. */
export type Filter<P extends Path<"GET">> = Partial<Params<"GET", P>>;

/** The JSON body of a route; `never` if it has none. */
export type Body<M extends Method, P extends string> = BodyOf<Route<M, P>>;

/** The data of a response; `unknown` unless it is a message. */
export type Data<M extends Method, P extends string> = DataOf<Route<M, P>>;

/** The keys of any member of a union. */
export type Keys<T> = T extends unknown ? keyof T : never;

/**
 * The values `V`, which may have no other keys than `Allowed`. TypeScript itself finds an excess
 * property only in a literal, not in a variable or a spread.
 */
export type Only<V, Allowed> = V & Record<Exclude<Keys<V>, keyof Allowed>, never>;
