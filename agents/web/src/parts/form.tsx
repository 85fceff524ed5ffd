// Dialogs that call one method. A form has one value for each parameter, and every field shows and changes that value.

import { type ComponentChildren, createContext } from "preact";
import { useContext, useEffect, useLayoutEffect, useState } from "preact/hooks";
import { ask, explain, fill, type Names, Refusal, refusal, schema, type Values, type Verb } from "../api";
import type { Properties, Property } from "../schema";
import { tell } from "../store";
import { labelOf, type Text, t } from "../texts";
import { type Choice, FormSubject } from "./choices";
import { textOf, unescaped } from "./codec";
import { Command, command } from "./command";
import { Dialog, DialogForm, show, useAttempt } from "./dialog";
import { Diff } from "./diff";
import { Field, type FieldProps, isSecret, Others, refined } from "./field";
import { merge, split, withKey } from "./propertystring";
import { sameGuests } from "./same-guest";
import { begun, earlyFailure, ended } from "./task";

export type Typed = Record<string, string>;

export type Form = {
	title: string;
	/** The method as its table names it: "POST /nodes/{node}/vzdump". */
	method: string;
	/** The manual page about it, if that is not the one of its area of the API. */
	manual?: string;
	/** The names in the method's path. Those that are missing come from fields. */
	of?: Names;
	/** The fields that show at once. The others can be unfolded, unless brief is set. */
	fields?: string[];
	/** A layout by hand, made of Part and Setting, in place of fields. */
	body?: (editor: Editor) => ComponentChildren;
	brief?: boolean;
	/** Limits the parameters that can be unfolded. */
	offers?: (name: string, values: Typed) => boolean;
	wide?: boolean;
	labels?: Typed;
	/** Changes to the rules of parameters, and rules of fields that prepare turns into parameters. */
	rules?: Properties;
	choices?: Record<string, Choice[] | undefined>;
	/** The kind of content that offered storages must take. */
	content?: string;
	/** The present settings of what is edited. Only changes are sent, unless whole is set. */
	values?: Record<string, unknown>;
	whole?: boolean;
	/** Reads the settings again before they are saved, so that nobody else's change is overwritten. */
	reread?: () => Promise<Record<string, unknown> | undefined>;
	/** What is typed already. */
	begin?: Typed;
	/** Parameters that are sent without a field. */
	fixed?: Values;
	/** Returns what is wrong with some fields, before anything is sent. */
	check?: (values: Typed) => Record<string, string | false>;
	/** Changes the request. Shown also has the fields that are no parameters. */
	prepare?: (values: Values, shown: Typed) => Values;
	/** A sentence above the fields, and more below them, which may depend on their values. */
	text?: string;
	extra?: (values: Typed, set: (change: Typed) => void) => ComponentChildren;
	/** The label of the button, and whether something is lost by it. */
	verb?: string;
	bad?: boolean;
	/** Keeps the changed settings for a transaction instead of saving them. */
	collect?: (changes: Typed) => Promise<void>;
	done?: (answer: unknown, shown: Typed) => void;
	/** Is asked after a failure of the request or its task. It answers true if the changes were saved all the same, and it has said so. The form then closes. */
	failedAfterSaving?: () => Promise<boolean>;
};

/** An open form, as its layout sees it. */
export type Editor = {
	values: Typed;
	before: Typed;
	rules: Properties;
	errors: Typed;
	/** Reads and changes fields by name; "net0.bridge" is a key of a property string. */
	get: (name: string) => string;
	set: (change: Typed) => void;
	/** The names that the layout has a field for. */
	placed: Set<string>;
	close: () => void;
};

const OpenEditor = createContext<Editor>(undefined as never);
export const useEditor = () => useContext(OpenEditor);

/** Opens a form once its schema is there, so that it comes whole and its first field has the focus. */
export async function openForm(form: Form) {
	const rules = { ...(await schema(form.method)) };
	for (const [name, change] of Object.entries(form.rules ?? {})) rules[name] = { ...rules[name], ...change };
	if ([...document.querySelectorAll("dialog")].some((open) => open.ariaLabel === form.title && open.querySelector(".command"))) return; // a double click
	show((close) => <FormDialog form={form} rules={rules} close={close} />);
}

/** The areas of the API, whose parameters can have labels of their own, with their manual pages. The first that is in a path counts. */
const manuals: Record<string, string> = {
	firewall: "firewall.5",
	ceph: "pveceph.1",
	sdn: "sdn.cfg.5",
	qemu: "qm.conf.5",
	lxc: "pct.conf.5",
	backup: "etcpve-backup.7",
	vzdump: "etcpve-backup.7",
	network: "etcpve-network.7",
	domains: "domains.cfg.5",
	access: "pveum.1",
	pools: "pveum.1",
	storage: "storage.cfg.5",
	ha: "etcpve-ha.7",
	gitops: "etcpve-gitops.7",
	profiles: "profiles.cfg.5",
	alerts: "alerts.cfg.5",
	multipath: "etcpve-san.7",
	jobs: "jobs.cfg.5",
	maintenance: "etcpve-maintenance.7",
	notifications: "notifications.cfg.5",
	metrics: "etcpve-statistics.7",
	mapping: "etcpve-passthrough.7",
	options: "datacenter.cfg.5",
	replication: "pvesr.1",
	nodes: "pvenode.1",
};

export const scopeOf = (path: string) => Object.keys(manuals).find((area) => path.split("/").includes(area));

/** The keys of a parameter that is a property string. */
export function keysOf(rules: Properties | undefined, name: string): Properties {
	const { format } = refined(name, rules?.[name] ?? {});
	return typeof format === "object" ? format : {};
}

function withChanges(rules: Properties, before: Typed, typed: Typed, change: Typed): Typed {
	const now = { ...typed };
	for (const [path, value] of Object.entries(change)) {
		const [name = "", key] = path.split(".");
		now[name] = key ? withKey(keysOf(rules, name), now[name] ?? before[name] ?? "", key, value.replaceAll(",", ";")) : value;
	}
	return now;
}

/** The request of a form. A field that was emptied removes its setting. */
function request(form: Form, rules: Properties, before: Typed, changed: Typed, shown: Typed): [Verb, string, Values] {
	const values: Values = { ...form.fixed };
	const cleared: string[] = [];
	for (const [name, rule] of Object.entries(rules)) {
		// Parameters that require another are older ways to say the same.
		const repeated = !rule.optional || (form.whole && !rule.requires);
		const value = trimmed(name, changed[name]) ?? (repeated ? before[name] : undefined);
		if (value) values[name] = rule.type === "array" ? value.split("\n").filter(Boolean) : value;
		else if (value === "") cleared.push(name);
	}
	if (!rules.delete || rules.delete.type === "boolean") {
		for (const name of cleared) values[name] = "";
	} else if (cleared.length > 0) values.delete = rules.delete.type === "array" ? cleared : cleared.join(",");
	if (rules.digest && before.digest) values.digest = before.digest;
	const [verb, path] = form.method.split(" ") as [Verb, string];
	const prepared = form.prepare?.(values, shown) ?? values;
	return [verb, fill(path, { ...values, ...prepared, ...form.of }), Object.fromEntries(Object.entries(prepared).filter(([name]) => !inPath(path, name)))];
}

/** Drops the blanks that come along when a name or an address is pasted. Secrets and texts of several lines stay as they were typed. */
const trimmed = (name: string, value?: string) => (isSecret(name) || value?.includes("\n") ? value : value?.trim());

const inPath = (path: string, name: string) => path.includes(`{${name}}`) || path.includes(`{${name}...}`);

/** Changed settings as lines of a diff. */
function diffOf(before: Typed, changed: Typed): string[] {
	const line = (sign: string, name: string, value?: string) =>
		value ? [`${sign}${name}: ${isSecret(name) ? "…" : name === "sshkeys" ? unescaped(value) : value}`] : [];
	return Object.entries(changed).flatMap(([name, value]) => [...line("-", name, before[name]), ...line("+", name, value)]);
}

const textsOf = (rules: Properties, values: Record<string, unknown> = {}): Typed =>
	Object.fromEntries(Object.entries(values).map(([name, value]) => [name, textOf(value, rules[name]?.type === "array" ? "\n" : ",")]));

const differing = (from: Typed, to: Typed, names: string[]): Typed =>
	Object.fromEntries(names.filter((name) => (from[name] ?? "") !== (to[name] ?? "")).map((name) => [name, to[name] ?? ""]));

/** Moves the reason for refusing a key of a property string, such as "net0.ip", to its parameter unless the key has a field of its own. */
function atFields(refused: Refusal, rules: Properties, placed: Set<string>): Refusal {
	const errors: Typed = {};
	for (const [path, reason] of Object.entries(refused.errors)) {
		const [name = "", key = ""] = path.split(".");
		const isNamed = !!key && !placed.has(path) && Object.keys(keysOf(rules, name)).length > 1;
		const at = placed.has(path) ? path : name;
		errors[at] = [errors[at], isNamed ? `${labelOf(path)}: ${reason}` : reason].filter(Boolean).join(" ");
	}
	return new Refusal(refused.status, refused.message, errors);
}

function FormDialog({ form, rules: all, close }: { form: Form; rules: Properties; close: () => void }) {
	const [before, setBefore] = useState(() => textsOf(all, form.values));
	const [typed, setTyped] = useState(() => withChanges(all, before, {}, form.begin ?? {}));
	const [placed] = useState(new Set<string>());
	const [checkGuest] = useState(() => sameGuests(form.of?.vmid ?? form.fixed?.vmid));
	const { busy, failure, attempt } = useAttempt(close);
	const values = { ...before, ...typed };
	// Things of several types take different settings.
	const type = values.type ?? textOf(form.fixed?.type);
	const rules = Object.fromEntries(Object.entries(all).filter(([, rule]) => !rule.types || type in rule.types));
	const changed = differing(before, values, Object.keys(rules));
	const editor: Editor = {
		values,
		before,
		rules,
		placed,
		close,
		errors: failure?.errors ?? {},
		set: (change) => setTyped((old) => withChanges(all, before, old, change)),
		get: (path) => {
			const [name = "", key] = path.split(".");
			return (key ? split(keysOf(all, name), values[name] ?? "")[key] : values[name]) ?? "";
		},
	};
	const isGiven = (name: string) =>
		name in (form.fixed ?? {}) ||
		(inPath(form.method, name) && name in (form.of ?? {})) ||
		/^(digest|skiplock|revert)$/.test(name) ||
		(name === "delete" && !!form.values);
	const names = Object.keys(rules).filter((name) => !isGiven(name));
	const first = form.body
		? []
		: [...new Set([...(form.fields ?? []).filter((name) => names.includes(name)), ...names.filter((name) => rules[name]?.types?.[type])])];

	/** Returns the settings as they are now. If somebody has changed one that the form changes too, the form takes that in and stops. */
	const current = async () => {
		if (!form.reread) return before;
		const fresh = textsOf(all, await form.reread());
		const theirs = differing(before, fresh, form.whole ? names : Object.keys(changed));
		if (Object.keys(theirs).length === 0) return { ...before, digest: fresh.digest ?? "" };
		const rebased = (name: string, mine: string) =>
			Object.keys(keysOf(all, name)).length > 1 && mine ? merge(keysOf(all, name), before[name] ?? "", mine, fresh[name] ?? "") : mine;
		setTyped(Object.fromEntries(Object.entries(differing(before, values, Object.keys(typed))).map(([name, mine]) => [name, rebased(name, mine)])));
		setBefore(fresh);
		throw new Refusal(409, [t("changedMeanwhile"), ...diffOf(before, theirs)].join("\n"));
	};
	const send = async () => {
		const wrong = Object.entries(form.check?.(values) ?? {}).filter((entry): entry is [string, string] => !!entry[1]);
		if (wrong.length > 0) throw new Refusal(400, "", Object.fromEntries(wrong));
		if (form.values && Object.keys(changed).length === 0) return;
		await checkGuest();
		const call = request(form, rules, await current(), changed, values);
		let answer: unknown;
		try {
			answer = await ask(...call);
			const why = await earlyFailure(answer);
			if (why) throw new Refusal(500, why);
		} catch (e) {
			if (await form.failedAfterSaving?.()) return;
			throw atFields(refusal(e), rules, placed);
		}
		if (form.failedAfterSaving)
			void ended(answer).then(
				(why) => !!why && form.failedAfterSaving?.(),
				() => false,
			); // its note shows a later failure too
		begun(form.title, answer, () => openForm({ ...form, begin: typed }));
		form.done?.(answer, values);
	};
	const field = (name: string, keyed?: boolean) => (
		<Field
			key={name}
			name={name}
			label={form.labels?.[name]}
			rule={rules[name]?.types?.[type] ? { ...rules[name], optional: 0 } : (rules[name] ?? {})}
			value={values[name] ?? ""}
			set={(value) => editor.set({ [name]: value })}
			error={editor.errors[name]}
			choices={form.choices}
			keyed={keyed}
			isPlaced={(key) => placed.has(key)}
		/>
	);
	const rest = () => names.filter((name) => !first.includes(name) && !placed.has(name) && (form.offers?.(name, values) ?? true));
	const scope = scopeOf(form.method);
	const diff = form.values ? diffOf(before, changed) : [];
	const wide = form.wide ?? (!form.brief || first.length > 3 || first.some((name) => Object.keys(keysOf(rules, name)).length > 1));
	const collect = form.collect && { name: t("collect"), off: busy || diff.length === 0, act: () => attempt(async () => form.collect?.(changed)) };
	return (
		<Dialog title={form.title} close={close} wide={wide} manual={form.manual ?? manuals[scope ?? ""]} filled={diff.length > 0 || undefined}>
			<DialogForm
				verb={form.verb ?? t("save")}
				bad={form.bad}
				busy={busy}
				failure={failure}
				fields={[...first, ...placed]}
				label={(name) => labelOf(name, scope)}
				other={collect}
				send={() => attempt(send)}
				close={close}
			>
				<OpenEditor.Provider value={editor}>
					<FormSubject.Provider value={{ node: textOf(form.of?.node ?? values.node) || undefined, content: form.content, values, scope, method: form.method }}>
						{form.text && <p>{form.text}</p>}
						{first.length > 0 && <div class="fields">{first.map((name) => field(name))}</div>}
						{form.body?.(editor)}
						{form.extra?.(values, editor.set)}
						{!form.brief && <Others unfolded={!form.body && first.length === 0} title={t("allSettings")} names={rest} field={(name) => field(name, true)} />}
					</FormSubject.Provider>
				</OpenEditor.Provider>
				{diff.length > 0 && <Diff lines={diff} />}
				<Command of={command(...request(form, rules, before, changed, values))} />
			</DialogForm>
		</Dialog>
	);
}

/** Fields of a layout that belong together. */
export const Part = ({ title, children }: { title?: Text; children: ComponentChildren }) =>
	title ? (
		<fieldset class="fields part">
			<legend>{t(title)}</legend>
			{children}
		</fieldset>
	) : (
		<div class="fields">{children}</div>
	);

/** Keeps names out of "All settings" while the calling component stands for them. */
export function usePlaced(...names: string[]) {
	const { placed } = useEditor();
	useLayoutEffect(() => {
		for (const name of names) placed.add(name);
		return () => {
			for (const name of names) placed.delete(name);
		};
	}, [names.join()]);
}

type SettingProps = Partial<Omit<FieldProps, "choices">> & { name: string; choices?: Choice[]; required?: boolean };

/** The field of a parameter in a layout. With a rule, it can be one that the method does not have. One that the method cannot change is shown if it is set. */
export function Setting({ name, rule: own, choices, required, ...rest }: SettingProps) {
	const editor = useEditor();
	usePlaced(name);
	const [parameter = "", key] = name.split(".");
	const known: Property | undefined = key ? keysOf(editor.rules, parameter)[key] : editor.rules[parameter];
	if (!known && (key || (!own && !editor.before[name]))) return null;
	const needed = required ?? (known?.types?.[editor.values.type ?? ""] || (!!known && !known.optional && (!key || !!editor.values[parameter])));
	return (
		<Field
			name={name}
			rule={{ ...known, ...own, optional: Number(!needed) }}
			value={editor.get(name)}
			set={(value) => editor.set({ [name]: value })}
			error={editor.errors[name]}
			choices={choices && { [name]: choices }}
			fixed={!known && !own}
			{...rest}
		/>
	);
}

/** Several settings with nothing special about them: "path server export". */
export const Settings = ({ names, of }: { names: string; of?: string }) => (
	<>
		{names
			.split(" ")
			.filter(Boolean)
			.map((name) => (
				<Setting key={name} name={of ? `${of}.${name}` : name} />
			))}
	</>
);

/** The parameters of a method, undefined until they are known, and without a method. */
export function useRules(method: string): Properties | undefined {
	const [rules, setRules] = useState<Properties>();
	useEffect(() => {
		if (method) schema(method).then(setRules, (e) => tell({ text: explain(e), bad: true }));
	}, [method]);
	return rules;
}
