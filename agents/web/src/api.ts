// The one door to the API: every question and every change goes through ask.

import type { Calls, Results } from "../node_modules/api-types";
import { textOf } from "./parts/codec";
import { byKey, inWords } from "./parts/wording";
import type { Properties } from "./schema";
import { labelOf, type Text, t } from "./texts";

export type Values = Record<string, string | number | boolean | string[] | undefined>;

/** The values of the names in a path, such as node and vmid. */
export type Names = Record<string, unknown>;

/** What a GET returns, and one item of that list, by its line in agents/kit/method/returns/returns.txt. Any field can be absent. */
export type Result<Path extends keyof Results> = Results[Path];
export type Item<Path extends keyof Results> = Results[Path] extends (infer One)[] ? One : never;

export type Verb = "GET" | "POST" | "PUT" | "DELETE";

type PathsOf<V extends Verb, Method = keyof Calls> = Method extends `${V} ${infer Path}` ? Path : never;

/** The type checker refuses a path that the API lacks, and parameters that its method does not take. A path of the type string is not checked. */
export type Path<V extends Verb, P extends string> = string extends P ? P : P extends PathsOf<V> ? P : PathsOf<V>;
export type Takes<V extends Verb, P extends string> = string extends P ? Values : Calls[`${V} ${P}` & keyof Calls];

/** The pairs of a request; an array repeats its name. */
export const pairs = (values: Values) =>
	Object.entries(values).flatMap(([name, value]) => [value ?? []].flat().map((one): [string, string] => [name, textOf(one)]));

/** Why the API refused, with a reason for each parameter that it named. */
export class Refusal extends Error {
	constructor(
		readonly status: number,
		message: string,
		readonly errors: Record<string, string> = {},
	) {
		super(message);
	}
}

export const refusal = (e: unknown) => (e instanceof Refusal ? e : new Refusal(0, String(e)));

/** What a status means, where the API's message alone does not say what to do. */
const advice: Record<number, Text> = { 401: "sessionEnded", 403: "forbidden", 595: "nodeSilent" };

/** A failure in words. */
export function explain(e: unknown): string {
	const { status, message } = refusal(e);
	const isForRoot = status === 403 && /user != root@pam|only root/i.test(message);
	const text = isForRoot ? "onlyRoot" : advice[status];
	return text ? `${t(text)} (${message})` : message.replace(/^\w+ \d+: \S+\.conf: (?=quota of pool)/, "") || t("noAnswer");
}

export type Session = {
	username: string;
	CSRFPreventionToken: string;
	clustername?: string;
	cap?: Record<string, Record<string, number>>;
	NeedTFA?: number;
	ticket?: string;
};

let token = "";
let lost = () => {};

/** What to do when the API no longer knows who asks. */
export function whenLost(then: () => void) {
	lost = then;
}

/** Words a refusal of the API's parser. */
export const plainly = (reason: string) => inWords({ say: t, label: labelOf }, reason);

/** The reasons in an answer, by the parameter or by the key of a property string: "net0.ip". */
export const reasonsIn = (errors: object = {}): Record<string, string> =>
	Object.fromEntries(Object.entries(errors).flatMap(([name, reason]) => byKey(name, textOf(reason)).map(([key, text]) => [key, plainly(text)])));

const warnings = new WeakMap<unknown[], string>();

/** What the API has warned of with a list, such as nodes that did not answer. */
export const warningOf = (list?: unknown[]) => list && warnings.get(list);

/** Sends a request and returns the data of its answer, or what stands beside that. */
async function send<T>(verb: string, url: string, values: Values, part = "data", signal?: AbortSignal): Promise<T> {
	const form = new URLSearchParams(pairs(values));
	// Proxies log URLs, so a password always goes into the body.
	const inPath = verb === "GET" || (verb === "DELETE" && !form.has("password"));
	const query = inPath && form.size > 0 ? `?${form}` : "";
	let answer: Response;
	try {
		answer = await fetch(url + query, {
			method: verb,
			signal,
			body: inPath ? undefined : form,
			headers: verb === "GET" ? {} : { CSRFPreventionToken: token },
		});
	} catch {
		throw new Refusal(0, "");
	}
	const body = await answer.json().catch(() => {
		throw new Refusal(0, answer.ok ? "" : answer.statusText);
	});
	if (answer.ok) {
		const warning = /^299 - "(.*)"$/.exec(answer.headers.get("Warning") ?? "")?.[1];
		if (warning && Array.isArray(body[part])) warnings.set(body[part], warning);
		return body[part];
	}
	// A 401 that names a field is about the password in it, not about the session.
	const isUnknown = answer.status === 401;
	if (isUnknown && !body.errors && !url.startsWith("/session")) lost();
	const errors = isUnknown ? Object.fromEntries(Object.keys(body.errors ?? {}).map((name) => [name, t("wrongPassword")])) : reasonsIn(body.errors);
	throw new Refusal(answer.status, plainly(String(body.message ?? answer.statusText).trim()), errors);
}

/** Uses a method of the API: ask("GET", "/cluster/resources"). */
export function ask<T = unknown, V extends Verb = Verb, P extends string = string>(
	verb: V,
	path: Path<V, P>,
	values?: Takes<V, P>,
	signal?: AbortSignal,
): Promise<T> {
	return send(verb, `/api2/json${path}`, values ?? {}, "data", signal);
}

/** What a list says beside its rows. */
export const beside = (path: string, part: string) => send<string | undefined>("GET", `/api2/json${path}`, {}, part);

/** Joins parts of a path of which some hold characters of their own. */
export function at(parts: TemplateStringsArray, ...names: (string | number)[]): string {
	return parts.reduce((path, part, i) => path + encodeURIComponent(names[i - 1] ?? "") + part);
}

/** Puts names into a path of the table of methods: fill("/nodes/{node}", guest). The result keeps the path's type, by which calls are checked. */
export const fill = <P extends string>(path: P, names: Names = {}) =>
	path.replace(/\{([\w-]+)\.*\}/g, (_, name) => encodeURIComponent(textOf(names[name]))) as P;

function keep(session: Session): Session {
	token = session.CSRFPreventionToken;
	return session;
}

/** Renews or ends the session, one request at a time in all tabs: a late answer to a renewal would undo a logout. */
const inTurn = (verb: string) => navigator.locks.request("session", () => send<Session | null>(verb, "/session", {}, "data", AbortSignal.timeout(60_000)));

export const session = {
	/** Begins a session; a second factor may be asked for by the answer. */
	begin: async (values: Values) => keep(await send<Session>("POST", "/session", values)),
	/** Begins one for who comes back from the provider of a realm. */
	arrive: async (values: Values) => keep(await send<Session>("POST", "/session/openid", values)),
	/** Goes on with the session that the browser has, and prolongs it. */
	resume: async () => {
		const known = await inTurn("GET");
		return known ? keep(known) : undefined;
	},
	end: () => inTurn("DELETE"),
	/** The text that has to be accepted before a login, if the cluster has one. */
	consent: () => send<string>("GET", "/session/consent", {}),
};

const schemas = new Map<string, Promise<Properties>>();

/** What a method takes: schema("POST /nodes/{node}/qemu"). */
export function schema(method: string): Promise<Properties> {
	let known = schemas.get(method);
	if (!known) {
		known = send<Properties>("GET", "/schema", { at: method });
		schemas.set(method, known);
		known.catch(() => schemas.delete(method));
	}
	return known;
}

/** What the node finds wrong with the value of a field; null if nothing. */
export const mistakeIn = (method: string, name: string, value: string, signal: AbortSignal) =>
	send<{ reason: string; format?: string; character?: string } | null>("GET", "/schema/check", { at: method, name, value }, "data", signal);
