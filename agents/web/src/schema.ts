// What /schema says about the parameters of a method.

/** One parameter of a method, as its schema says. */
export type Property = {
	type?: string;
	description?: string;
	enum?: string[];
	minimum?: number;
	maximum?: number;
	maxLength?: number;
	default?: unknown;
	optional?: number;
	format?: string | Properties;
	items?: Property;
	default_key?: number;
	/** It is the default key, but is written with its name. */
	named?: boolean;
	/** It has no effect, and gets no field. */
	ignored?: boolean;
	alias?: string;
	keyAlias?: string;
	/** Another parameter that has to come with it. */
	requires?: string;
	/** The types that take it, of things that have several, and whether they need it. */
	types?: Record<string, boolean>;
	/** A change of a guest's setting takes one of these, and that of a CD drive one of the others. Only root changes a setting without any. */
	privileges?: string[];
	cdPrivileges?: string[];
	/** For each type of storage, the content that it can hold, and what it holds unless it is told. */
	contents?: Record<string, { allowed: string[]; default: string[] }>;
};
export type Properties = Record<string, Property>;

/** The value that is in effect while a parameter is not set. */
export const defaultOf = (rule?: Property) => String(rule?.default ?? "");
