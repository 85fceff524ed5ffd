// Dialogs that call one method. Their fields come from its schema, so no parameter of the API is missing.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ask, explain, fill, type Names, type Properties, schema, type Values } from "../api";
import { tell } from "../store";
import { t } from "../texts";
import { type Choice, FormSubject } from "./choices";
import { textOf } from "./codec";
import { Command, command, type Verb } from "./command";
import { Dialog, DialogForm, show, useAttempt } from "./dialog";
import { Diff } from "./diff";
import { Field, isSecret, Others } from "./field";
import { begun } from "./task";

export type Typed = Record<string, string>;

export type Form = {
	title: string;
	/** The method as its table names it: "POST /nodes/{node}/vzdump". */
	method: string;
	/** The names in the method's path. Those that are missing come from fields. */
	of?: Names;
	/** The fields that show at once. The others can be unfolded, unless brief is set. */
	fields: string[];
	brief?: boolean;
	/** The fields that extra shows. */
	placed?: string[];
	labels?: Typed;
	/** Changes to the rules of parameters, and rules of fields that prepare turns into parameters. */
	rules?: Properties;
	choices?: Record<string, Choice[] | undefined>;
	/** The kind of content that offered storages must take. */
	content?: string;
	/** The present settings of what is edited. Only changes are sent, unless whole is set. */
	values?: Record<string, unknown>;
	whole?: boolean;
	/** What is typed already. */
	begin?: Typed;
	/** Parameters that are sent without a field. */
	fixed?: Values;
	prepare?: (values: Values) => Values;
	/** A sentence above the fields, and more below them, which may depend on their values. */
	text?: string;
	extra?: (values: Typed, set: (change: Typed) => void) => ComponentChildren;
	/** The label of the button, and whether something is lost by it. */
	verb?: string;
	bad?: boolean;
	done?: (answer: unknown) => void;
};

/** Opens a form once its schema is there, so that it comes whole and its first field has the focus. */
export async function openForm(form: Form) {
	const rules = { ...(await schema(form.method)) };
	for (const [name, change] of Object.entries(form.rules ?? {})) rules[name] = { ...rules[name], ...change };
	show((close) => <FormDialog form={form} rules={rules} close={close} />);
}

/** The request of a form. A field that was emptied removes its setting. */
function request(form: Form, rules: Properties, before: Typed, typed: Typed): [Verb, string, Values] {
	const values: Values = { ...form.fixed };
	const cleared: string[] = [];
	for (const [name, rule] of Object.entries(rules)) {
		// Parameters that require another are older ways to say the same.
		const repeated = !rule.optional || (form.whole && !rule.requires);
		const value = typed[name] ?? (repeated ? before[name] : undefined);
		if (value) values[name] = rule.type === "array" ? value.split("\n").filter(Boolean) : value;
		else if (value === "" && before[name]) cleared.push(name);
	}
	if (!rules.delete || rules.delete.type === "boolean") {
		if (!form.whole) for (const name of cleared) values[name] = "";
	} else if (cleared.length > 0) values.delete = rules.delete.type === "array" ? cleared : cleared.join(",");
	if (rules.digest && before.digest) values.digest = before.digest;
	const [verb, path] = form.method.split(" ") as [Verb, string];
	const sent = Object.entries(form.prepare?.(values) ?? values).filter(([name]) => !inPath(path, name));
	return [verb, fill(path, { ...values, ...form.of }), Object.fromEntries(sent)];
}

const inPath = (path: string, name: string) => path.includes(`{${name}}`) || path.includes(`{${name}...}`);

/** The settings that a save changes, as lines of a diff. */
function changes(before: Typed, typed: Typed): string[] {
	const line = (sign: string, name: string, value?: string) => (value ? [`${sign}${name}: ${isSecret(name) ? "…" : value}`] : []);
	return Object.entries(typed).flatMap(([name, value]) => (value === before[name] ? [] : [...line("-", name, before[name]), ...line("+", name, value)]));
}

function FormDialog({ form, rules: all, close }: { form: Form; rules: Properties; close: () => void }) {
	const [typed, setTyped] = useState(form.begin ?? {});
	const { busy, failure, attempt } = useAttempt(close);
	const set = (change: Typed) => setTyped((old) => ({ ...old, ...change }));
	const before = Object.fromEntries(Object.entries(form.values ?? {}).map(([name, value]) => [name, textOf(value, all[name]?.type === "array" ? "\n" : ",")]));
	const values = { ...before, ...typed };
	// Things of several types take different settings.
	const type = values.type ?? "";
	const rules = Object.fromEntries(Object.entries(all).filter(([, rule]) => !rule.types || type in rule.types));
	const given = (name: string) =>
		name in (form.fixed ?? {}) ||
		form.placed?.includes(name) ||
		(inPath(form.method, name) && name in (form.of ?? {})) ||
		name === "digest" ||
		(name === "delete" && !!form.values);
	const names = Object.keys(rules).filter((name) => !given(name));
	const needed = names.filter((name) => rules[name]?.types?.[type]);
	const first = [...new Set([...form.fields.filter((name) => names.includes(name)), ...needed])];
	const call = request(form, rules, before, typed);
	const diff = form.values ? changes(before, typed) : [];
	const send = async () => {
		const answer = await ask(...call);
		begun(form.title, answer);
		form.done?.(answer);
	};
	const field = (name: string) => (
		<Field
			key={name}
			name={name}
			label={form.labels?.[name]}
			rule={needed.includes(name) ? { ...rules[name], optional: 0 } : (rules[name] ?? {})}
			value={values[name] ?? ""}
			set={(value) => set({ [name]: value })}
			error={failure?.errors[name]}
			choices={form.choices}
		/>
	);
	return (
		<Dialog title={form.title} close={close} wide={!form.brief || first.length > 3 || first.some((name) => typeof rules[name]?.format === "object")}>
			<DialogForm verb={form.verb ?? t("save")} bad={form.bad} busy={busy} failure={failure} fields={first} send={() => attempt(send)} close={close}>
				<FormSubject.Provider value={{ node: textOf(form.of?.node ?? values.node) || undefined, content: form.content, values }}>
					{form.text && <p>{form.text}</p>}
					<div class="fields">{first.map(field)}</div>
					{form.extra?.(values, set)}
					{!form.brief && <Others unfolded={first.length === 0} title={t("allSettings")} names={names.filter((name) => !first.includes(name))} field={field} />}
				</FormSubject.Provider>
				{diff.length > 0 && <Diff lines={diff} />}
				<Command of={command(...call)} />
			</DialogForm>
		</Dialog>
	);
}

/** The parameters of a method, undefined until they are known, and without a method. */
export function useRules(method: string): Properties | undefined {
	const [rules, setRules] = useState<Properties>();
	useEffect(() => {
		if (method) schema(method).then(setRules, (e) => tell({ text: explain(e), bad: true }));
	}, [method]);
	return rules;
}
