// A field of a form, made from what the API's schema says of a parameter. Values are texts; an array has a line for each item.

import type { ComponentChildren } from "preact";
import { useContext, useEffect, useId, useState } from "preact/hooks";
import { collator } from "../numbers";
import { defaultOf, type Properties, type Property } from "../schema";
import { helpOf, labelOf, t, valueName } from "../texts";
import { type Choice, type ControlProps, FormSubject, isList, isTypable, One, Options, Several, useChoices, useSuggestions } from "./choices";
import { codecOf } from "./codec";
import { type Control, Filter, GuestPicker, Mebibytes, TagEditor, Ticks } from "./controls";
import { memoryWarning, takenID, useMistake } from "./mistake";
import { split, withKey } from "./propertystring";

export type FieldProps = {
	/** The parameter; "net0.bridge" is a key of a property string. */
	name: string;
	label?: string;
	/** A line below the field, in place of the parameter's description. */
	help?: string;
	rule: Property;
	value: string;
	set: (value: string) => void;
	error?: string;
	/** A doubt about the value, which can be sent all the same. */
	warning?: string;
	/** Choices in place of the rule's own, by the name of the field or of a key in it. */
	choices?: Record<string, Choice[] | undefined>;
	/** Something else than the choices can be typed. */
	typable?: boolean;
	suggestions?: Choice[];
	control?: Control;
	/** It takes the whole width of the form. */
	long?: boolean;
	/** It is shown and cannot be changed. */
	fixed?: boolean;
	/** The key is shown beside the label, as it is written in the file. */
	keyed?: boolean;
	/** Keys of its property string that have a field elsewhere in the form. */
	isPlaced?: (name: string) => boolean;
};

export const isSecret = (name: string) => /password|secret|^(client-key|eab-hmac-key|encryption-key|keyring|token|key|data|target-endpoint)$/.test(name);
/** Fields whose description adds nothing to their label, or is about the encoded value. */
const obvious =
	/^(id|tags|hotplug|compress|ostype|node|vmid|newid|comments?|description|sshkeys|expire|enable|disable|firstname|lastname|email|users|groups|roles|tokens)$/;
const isLong = (name: string) => /^(description|notes|ssh-public-keys|sshkeys|certificates|key|keyring|data|body|known-hosts|allowed-signers)$/.test(name);
const hasLines = (name: string, rule: Property) => isLong(name) || (/^(content|input-data)$/.test(name) && !!rule.maxLength);
/** What the API answers in the place of a secret. */
const isMask = (value: string) => /^\*{3,}$/.test(value);
export const isOn = (value: unknown) => /^(1|on|yes|true)$/i.test(String(value));

/** Switches whose default depends on more than the form knows. They offer the default as a third choice. */
export const threeWay = /^(acl|enable-s[34]|localtime|tdf)$/;

/** What the schema has as a plain text, although it is a property string or a switch. */
export function refined(name: string, rule: Property): Property {
	const seconds = { type: "integer", minimum: 0, optional: 1 };
	if (rule.format === "pve-startup-order")
		return { ...rule, description: t("startupHelp"), format: { order: { ...seconds, default_key: 1, named: true }, up: seconds, down: seconds } };
	if (name === "tdf") return { ...rule, default: undefined }; // on for Windows
	return name === "enable" ? { ...rule, type: "boolean" } : rule;
}

const Hotplug: Control = (props) => (
	<Ticks
		{...props}
		from={["disk", "network", "usb", "memory", "cpu", "cloudinit"].map((value) => ({ value, text: valueName("hotplug", value) }))}
		value={props.value === "0" ? "" : props.value === "" || props.value === "1" ? props.usual : props.value}
		set={(value) => props.set(value || "0")}
	/>
);

function controlOf(name: string, rule: Property): Control | undefined {
	if (/^(memory|balloon|swap)$/.test(name)) return Mebibytes;
	const byFormat: Record<string, Control> = { "pve-tag-list": TagEditor, "pve-hotplug-features": Hotplug, "pve-vmid-list": GuestPicker };
	return typeof rule.format === "string" ? byFormat[rule.format] : undefined;
}

/** Whether a field holds one typed value that the node can be asked about. Secrets and long texts are sent only with the form. */
function isTyped(key: string, rule: Property): boolean {
	const isChosen = rule.type === "boolean" || !!rule.enum;
	const hasParts = rule.type === "array" || typeof rule.format === "object";
	return !isChosen && !hasParts && !isSecret(key) && !hasLines(key, rule) && !/^(value|keys|secret-key)$/.test(key);
}

export function Field(props: FieldProps) {
	const id = useId();
	const { scope, node, method } = useContext(FormSubject);
	const { name, value } = props;
	const key = name.replace(/.*\./, "");
	const error = useMistake(name, value, props.error, isTyped(key, props.rule)) ?? takenID(method, name, value);
	const warning = props.warning ?? (name === "memory" ? memoryWarning(value, node) : undefined);
	// A text that appears below the field may be behind the dialog's footer.
	useEffect(() => {
		if ((error || warning) && document.activeElement?.id === id) document.getElementById(`${id}-help`)?.scrollIntoView({ block: "nearest" });
	}, [error, warning]);
	const label = props.label ?? (value.includes("media=cdrom") ? t("cdDrive") : labelOf(name, scope));
	let rule = refined(key, props.rule);
	if (rule.type === "array" && !props.control) return <Items {...props} label={label} />;
	if (typeof rule.format === "object" && !props.control) {
		const [only, other] = Object.values(rule.format);
		if (other || !only?.default_key || value.includes("=")) return <Group {...props} rule={rule} label={label} keys={rule.format} />;
		rule = { ...only, description: rule.description, optional: rule.optional };
	}
	const help = error ?? warning ?? props.help ?? (obvious.test(name) ? "" : helpOf(rule.description));
	const isSwitch = rule.type === "boolean" && !threeWay.test(key);
	const Own = props.control ?? controlOf(name, rule);
	const required = !rule.optional && !isSwitch;
	const common = { id, name, required, disabled: props.fixed, "aria-describedby": help ? `${id}-help` : undefined, "aria-invalid": !!error };
	const control = { common, value, set: props.set, usual: defaultOf(rule), from: props.choices?.[name] ?? [] };
	return (
		<div
			class={`field ${error ? "wrong" : warning ? "doubtful" : ""} ${isSwitch ? "switch" : ""} ${props.long || hasLines(name, rule) || Own === GuestPicker ? "long" : ""}`}
		>
			<label for={id} id={`${id}-label`}>
				{label}
				{required && !props.fixed && <span aria-hidden="true"> *</span>}
				{props.keyed && label.toLowerCase() !== key && <code>{key}</code>}
			</label>
			{Own ? <Own {...control} /> : isSwitch ? <Switch {...control} /> : <Input field={{ ...props, rule }} {...control} />}
			{help && (
				<small id={`${id}-help`} role={error || warning ? "alert" : undefined}>
					{help}
				</small>
			)}
		</div>
	);
}

/** Shows the value in effect. Switching there and back leaves the setting as it was written, or unset. */
export function Switch({ common, value, set, usual, on = "1", off = "0" }: ControlProps & { on?: string; off?: string }) {
	const [first] = useState(value);
	const change = (checked: boolean) => set(checked === isOn(first || usual) ? first : checked ? on : off);
	return <input type="checkbox" {...common} checked={isOn(value || usual)} onChange={(e) => change(e.currentTarget.checked)} />;
}

/** The control that fits a rule. */
function Input({ field, ...control }: ControlProps & { field: FieldProps }) {
	const { name, rule } = field;
	const { common, value, set, usual } = control;
	const own = useChoices(name, rule);
	const [suggested, suggest] = useSuggestions(name);
	const [mask] = useState(isMask(value) ? value : "");
	if (mask) return <StoredSecret {...control} mask={mask} field={field} />;
	const from = field.choices?.[name] ?? own;
	if (from && isList(rule)) return <Several {...control} from={from} />;
	if (from) {
		const isUnlisted = name.endsWith(".cputype") && !!value && from.length > 0 && !from.some((one) => one.value === value);
		return (
			<>
				<One {...control} from={from} typable={field.typable ?? isTypable(name)} />
				{isUnlisted && (
					<small class="doubt" role="alert">
						{t("notOnNode", value)}
					</small>
				)}
			</>
		);
	}
	const codec = codecOf(name, rule);
	const text = {
		...common,
		placeholder: usual,
		value: codec.read(value),
		onInput: (e: { currentTarget: { value: string } }) => set(codec.write(e.currentTarget.value)),
	};
	if (hasLines(name, rule)) return <textarea {...text} rows={Math.min(16, Math.max(3, text.value.split("\n").length))} />;
	if (name === "expire") return <input type="date" {...text} />;
	if (rule.type === "integer" || rule.type === "number")
		return <input type="number" {...text} step={rule.type === "number" ? "any" : undefined} min={rule.minimum} max={rule.maximum} />;
	if (isSecret(name)) return <input type="password" {...text} autocomplete="new-password" />;
	const suggestions = field.suggestions ?? suggested;
	if (!suggestions) return <input type="text" {...text} maxLength={rule.maxLength} autocomplete="off" />;
	return (
		<>
			<input type="text" {...text} list={`${common.id}-list`} onFocus={field.suggestions ? undefined : suggest} autocomplete="off" />
			<datalist id={`${common.id}-list`}>
				<Options of={suggestions} />
			</datalist>
		</>
	);
}

/** A secret that is set. Its field is empty, which keeps it; a button removes it. */
function StoredSecret({ common, value, set, mask, field }: ControlProps & { mask: string; field: FieldProps }) {
	const codec = codecOf(field.name, field.rule);
	const isRemoved = value === "";
	const text = {
		...common,
		required: false,
		placeholder: t(isRemoved ? "secretIsRemoved" : "secretStays"),
		value: value === mask ? "" : codec.read(value),
		onInput: (e: { currentTarget: { value: string } }) => set(codec.write(e.currentTarget.value) || mask),
	};
	return (
		<span class="joined">
			{isLong(field.name) ? <textarea {...text} rows={3} /> : <input type="password" {...text} autocomplete="new-password" />}
			{!common.required && (
				<button type="button" onClick={() => set(isRemoved ? mask : "")}>
					{t(isRemoved ? "keepStored" : "remove")}
				</button>
			)}
		</span>
	);
}

/** Keys of property strings that show without unfolding, set or not, in this order. */
const popular =
	`start-address end-address bridge tag firewall ip gw ip6 gw6 keep-last keep-daily keep-weekly keep-monthly keep-yearly order up down host mapping cputype type path
	nesting keyctl fuse mknod ge le`.split(/\s+/);

/** Whether a key of a property string gets a field. A volume's size only reports what it is, so changing it would resize nothing. */
function isEditable(keys: Properties, key: string, value?: string): boolean {
	const rule = keys[key] ?? {};
	if (rule.alias || rule.keyAlias || (key === "size" && (keys.file || keys.volume))) return false;
	return !!value || (key !== "legacy" && !rule.ignored);
}

/** The keys of a property string, such as those of a disk, as fields of their own. */
function Group({ name: parent, label, keys, rule, value, set, error, choices, keyed, isPlaced }: FieldProps & { keys: Properties }) {
	const values = split(keys, value);
	const rank = (key: string) => (popular.includes(key) ? popular.indexOf(key) : popular.length) - (keys[key]?.optional ? 0 : 2 * popular.length);
	const all = Object.keys(keys).filter((key) => isEditable(keys, key, values[key]));
	const names = all.filter((key) => !isPlaced?.(`${parent}.${key}`)).sort((a, b) => rank(a) - rank(b));
	const [first] = useState(names.filter((key) => names.length <= 4 || values[key] || rank(key) < popular.length));
	const field = (key: string) => (
		<Field
			key={key}
			name={`${parent}.${key}`}
			rule={rule.optional && value === "" ? { ...keys[key], optional: 1 } : (keys[key] ?? {})}
			value={values[key] ?? ""}
			set={(one) => set(withKey(keys, value, key, one.replaceAll(",", ";")))}
			choices={choices}
			keyed={keyed}
		/>
	);
	const help = error ?? (names.length < all.length ? "" : helpOf(rule.description));
	if (names.length === 0) return null;
	return (
		<fieldset class={error ? "fields wrong" : "fields"}>
			<legend>
				{label}
				{keyed && <code>{parent}</code>}
			</legend>
			{help && <small>{help}</small>}
			{first.map(field)}
			<Others title={t("more")} names={() => names.filter((key) => !first.includes(key))} field={field} />
		</fieldset>
	);
}

/** An array: a field for each item, and an empty one for the next. Items that are left empty are not sent. */
function Items({ name, label, rule, value, set, error, choices }: FieldProps) {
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

type OthersProps = { title: string; unfolded?: boolean; names: () => string[]; field: (name: string) => ComponentChildren };

/** Folded fields, in the order of their labels. Of numbered ones such as net0 to net31 the first shows, until they are searched for. */
export function Others({ title, unfolded, names: list, field }: OthersProps) {
	const { scope } = useContext(FormSubject);
	const [open, setOpen] = useState(unfolded);
	const [text, setText] = useState("");
	const names = list();
	if (names.length === 0) return null;
	const label = (name: string) => `${labelOf(name, scope)} ${name}`;
	const repeats = (name: string) => /\d$/.test(name) && names.includes(name.replace(/\d+$/, (n) => String(Number(n) - 1)));
	const fits = (name: string) => (text ? label(name).toLowerCase().includes(text.toLowerCase()) : names.length <= 40 || !repeats(name));
	const found = open ? names.filter(fits).sort((a, b) => collator.compare(label(a), label(b))) : [];
	return (
		<details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
			<summary>{title}</summary>
			{open && (
				<div class="fields">
					{names.length > 12 && <Filter value={text} set={setText} />}
					{found.map(field)}
				</div>
			)}
		</details>
	);
}
