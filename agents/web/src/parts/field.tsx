// A field of a form, made from what the API's schema says of a parameter. Values are texts; an array has a line for each item.

import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import type { Properties, Property } from "../api";
import { collator } from "../numbers";
import { helpOf, labelOf, t } from "../texts";
import { type Choice, isList, One, Options, Several, useChoices, useSuggestions } from "./choices";
import { codecOf } from "./codec";
import { join, split } from "./propertystring";

type Props = {
	name: string;
	label?: string;
	rule: Property;
	value: string;
	set: (value: string) => void;
	error?: string;
	/** Choices in place of the rule's own, by the name of the field or of a key in it. */
	choices?: Record<string, Choice[] | undefined>;
};

export const isSecret = (name: string) => /password|secret|^(client-key|eab-hmac-key|encryption-key|token|key|data)$/.test(name);
/** Fields whose description adds nothing to their label, or is about the encoded value. */
const obvious = /^(node|vmid|newid|comments?|description|sshkeys|expire|enable|firstname|lastname|users|groups|roles|tokens)$/;
const isLong = (name: string) => /^(description|notes|ssh-public-keys|sshkeys|certificates|key|data|body)$/.test(name);
const isSwitch = (name: string, rule: Property) => rule.type === "boolean" || name === "enable";
export const isOn = (value: unknown) => /^(1|on|yes|true)$/i.test(String(value));

export function Field(props: Props) {
	const id = useId();
	const { name, error, value } = props;
	const key = name.replace(/.*\./, "");
	const label = props.label ?? (value.includes("media=cdrom") ? t("cdDrive") : labelOf(key));
	let { rule } = props;
	if (rule.type === "array") return <Items {...props} label={label} />;
	if (typeof rule.format === "object") {
		const [only, other] = Object.values(rule.format);
		if (other || !only?.default_key || value.includes("=")) return <Group {...props} label={label} keys={rule.format} />;
		rule = { ...only, description: rule.description, optional: rule.optional };
	}
	const help = error ?? (obvious.test(name) ? "" : helpOf(rule.description));
	const common = { id, name, required: !rule.optional, "aria-describedby": help ? `${id}-help` : undefined, "aria-invalid": !!error };
	return (
		<div class={`field ${error ? "wrong" : ""} ${isSwitch(key, rule) ? "switch" : isLong(name) ? "long" : ""}`}>
			<label for={id}>
				{label}
				{!rule.optional && <span aria-hidden="true"> *</span>}
				{!props.label && label.toLowerCase() !== key && <code>{key}</code>}
			</label>
			{isSwitch(key, rule) ? (
				<input
					type="checkbox"
					{...common}
					required={false}
					checked={isOn(value || rule.default)}
					onChange={(e) => props.set(e.currentTarget.checked ? "1" : "0")}
				/>
			) : (
				<Input {...props} rule={rule} common={common} />
			)}
			{help && <small id={`${id}-help`}>{help}</small>}
		</div>
	);
}

/** The control that fits a rule. */
function Input({ name, rule, value, set, choices, common }: Props & { common: { id: string; name: string; required: boolean } }) {
	const own = useChoices(name, rule);
	const [suggestions, suggest] = useSuggestions(name);
	const from = choices?.[name] ?? own;
	const usual = String(rule.default ?? "");
	if (from)
		return isList(rule) ? (
			<Several common={common} from={from} value={value} set={set} />
		) : (
			<One common={common} from={from} value={value} set={set} usual={usual} />
		);
	const codec = codecOf(name, rule);
	const text = {
		...common,
		placeholder: usual,
		value: codec.read(value),
		onInput: (e: { currentTarget: { value: string } }) => set(codec.write(e.currentTarget.value)),
	};
	if (isLong(name)) return <textarea {...text} rows={4} />;
	if (name === "expire") return <input type="date" {...text} />;
	if (rule.type === "integer" || rule.type === "number")
		return <input type="number" {...text} step={rule.type === "number" ? "any" : undefined} min={rule.minimum} max={rule.maximum} />;
	if (isSecret(name)) return <input type="password" {...text} autocomplete="new-password" />;
	if (!suggestions) return <input type="text" {...text} maxLength={rule.maxLength} autocomplete="off" />;
	return (
		<>
			<input type="text" {...text} list={`${common.id}-list`} onFocus={suggest} autocomplete="off" />
			<datalist id={`${common.id}-list`}>
				<Options of={suggestions} />
			</datalist>
		</>
	);
}

/** Keys of property strings that show without unfolding, set or not. */
const popular =
	/^(net\d+\.(bridge|tag|firewall|ip|gw)|ipconfig\d+\.|prune-backups\.keep-(last|daily|weekly|monthly)|boot\.order|acme|(usb|hostpci)\d+\.(host|mapping)|cpu\.cputype|(vga|machine)\.type|dev\d+\.path)/;

/** The keys of a property string, such as those of a disk, as fields of their own. */
function Group({ name: parent, label, keys, rule, value, set, error, choices }: Props & { keys: Properties }) {
	const values = split(keys, value);
	const names = Object.keys(keys).filter((name) => !keys[name]?.alias && !keys[name]?.keyAlias);
	names.sort((a, b) => Number(keys[a]?.optional ?? 0) - Number(keys[b]?.optional ?? 0) || a.localeCompare(b));
	const [first] = useState(names.filter((name) => names.length <= 4 || !keys[name]?.optional || values[name] || popular.test(`${parent}.${name}`)));
	const field = (name: string) => (
		<Field
			key={name}
			name={`${parent}.${name}`}
			rule={rule.optional && value === "" ? { ...keys[name], optional: 1 } : (keys[name] ?? {})}
			value={values[name] ?? ""}
			set={(one) => set(join(keys, { ...values, [name]: one.replaceAll(",", ";") }))}
			choices={choices}
		/>
	);
	const help = error ?? helpOf(rule.description);
	return (
		<fieldset class={error ? "fields wrong" : "fields"}>
			<legend>
				{label}
				{label !== parent && <code>{parent}</code>}
			</legend>
			{help && <small>{help}</small>}
			{first.map(field)}
			<Others title={t("more")} names={names.filter((name) => !first.includes(name))} field={field} />
		</fieldset>
	);
}

/** An array: a field for each item, and an empty one for the next. Items that are left empty are not sent. */
function Items({ name, label, rule, value, set, error, choices }: Props) {
	const items = value.split("\n");
	if (items.at(-1) !== "") items.push("");
	return (
		<>
			{items.map((item, i) => (
				<Field
					key={i}
					name={name}
					label={i === 0 ? label : `${label} (${i + 1})`}
					rule={{ ...rule.items, description: i === 0 ? rule.description : "", optional: i === 0 ? rule.optional : 1 }}
					value={item}
					set={(now) => set(items.with(i, now).join("\n").replace(/\n+$/, ""))}
					error={i === 0 ? error : undefined}
					choices={choices}
				/>
			))}
		</>
	);
}

/** How many folded fields are drawn at a time. */
const page = 40;

/** Folded fields. Of numbered ones such as net0 to net31 the first shows, until they are searched for. */
export function Others({ title, unfolded, names, field }: { title: string; unfolded?: boolean; names: string[]; field: (name: string) => ComponentChildren }) {
	const [open, setOpen] = useState(unfolded);
	const [text, setText] = useState("");
	if (names.length === 0) return null;
	const repeats = (name: string) => /\d$/.test(name) && names.includes(name.replace(/\d+$/, (n) => String(Number(n) - 1)));
	const fits = (name: string) => (text ? `${name} ${labelOf(name)}`.toLowerCase().includes(text.toLowerCase()) : names.length <= page || !repeats(name));
	const found = open ? names.filter(fits).sort(collator.compare) : [];
	return (
		<details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
			<summary>{title}</summary>
			{open && (
				<div class="fields">
					{names.length > 12 && <Filter value={text} set={setText} />}
					{found.slice(0, page).map(field)}
					{found.length > page && <small>{t("searchForMore", found.length - page)}</small>}
				</div>
			)}
		</details>
	);
}

export const Filter = ({ value, set }: { value: string; set: (value: string) => void }) => (
	<input type="search" aria-label={t("filter")} placeholder={t("filter")} value={value} onInput={(e) => set(e.currentTarget.value)} />
);
