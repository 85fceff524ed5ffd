// Controls for values that are more than a text, a number or one choice.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { search } from "../filter";
import { collator } from "../numbers";
import { isGuest, type Resource, tagsOf, useStore } from "../store";
import { t } from "../texts";
import { type ControlProps, listOf, Options } from "./choices";
import { State, Tag } from "./state";
import { type Column, Table } from "./table";

export type Control = (props: ControlProps) => JSX.Element;

/** The attributes of several controls that make up one field. */
export const groupOf = ({ id, "aria-describedby": help }: ControlProps["common"]) => ({
	role: "group" as const,
	"aria-labelledby": `${id}-label`,
	"aria-describedby": help,
});

export const Filter = ({ value, set }: { value: string; set: (value: string) => void }) => (
	<input type="search" aria-label={t("filter")} placeholder={t("filter")} value={value} onInput={(e) => set(e.currentTarget.value)} />
);

/** An amount of memory. The value is in MiB. */
export function Mebibytes({ common, value, set, usual }: ControlProps) {
	const [unit, setUnit] = useState(Number(value || usual) > 0 && Number(value || usual) % 1024 === 0 ? 1024 : 1);
	const [text, setText] = useState("");
	const inMiB = (typed: string, by: number) => typed && String(Math.round(Number(typed) * by));
	const shown = inMiB(text, unit) === value ? text : value && String(Number(value) / unit);
	const change = (typed: string, by: number) => {
		setText(typed);
		setUnit(by);
		set(inMiB(typed, by));
	};
	return (
		<span class="joined">
			<input
				type="number"
				{...common}
				min={0}
				step="any"
				placeholder={usual && String(Number(usual) / unit)}
				value={shown}
				onInput={(e) => change(e.currentTarget.value, unit)}
			/>
			<select name={`${common.name}:unit`} aria-label={t("unit")} value={unit} onChange={(e) => change(shown, Number(e.currentTarget.value))}>
				<option value={1}>MiB</option>
				<option value={1024}>GiB</option>
			</select>
		</span>
	);
}

/** Any number of a few choices. Values that are set stay in their order, known or not. */
export function Ticks({ common, from, value, set }: ControlProps) {
	const chosen = listOf(value);
	const all = [...from, ...chosen.filter((one) => !from.some((c) => c.value === one)).map((one) => ({ value: one, text: one }))];
	const toggle = (one: string) => set((chosen.includes(one) ? chosen.filter((c) => c !== one) : [...chosen, one]).join(","));
	return (
		<div class="ticks" {...groupOf(common)}>
			{all.length === 0 && <span class="quiet">{t("empty")}</span>}
			{all.map((c) => (
				<label key={c.value}>
					<input type="checkbox" name={`${common.name}:${c.value}`} checked={chosen.includes(c.value)} onChange={() => toggle(c.value)} />
					{c.text}
				</label>
			))}
		</div>
	);
}

/** One of a few choices that are all in sight. While none is set, the default is selected. */
export const Radios = ({ common, from, value, set, usual }: ControlProps) => (
	<div class="ticks" {...groupOf(common)}>
		{from.map((c) => (
			<label key={c.value}>
				<input type="radio" name={common.name} value={c.value} checked={(value || usual) === c.value} onChange={() => set(c.value)} />
				{c.text}
			</label>
		))}
	</div>
);

/** Some of a few choices, in an order. */
export function Ordered({ common, from, value, set }: ControlProps) {
	const chosen = listOf(value);
	const write = (list: string[]) => set(list.join(";"));
	const swap = (i: number, k: number) => write(chosen.with(i, chosen[k] ?? "").with(k, chosen[i] ?? ""));
	const row = (one: string, i: number) => (
		<div class="bar" key={one}>
			<label>
				<input
					type="checkbox"
					name={`${common.name}:${one}`}
					checked={i < chosen.length}
					onChange={() => write(i < chosen.length ? chosen.toSpliced(i, 1) : [...chosen, one])}
				/>
				{i < chosen.length && `${i + 1}. `}
				{from.find((c) => c.value === one)?.text ?? one}
			</label>
			<span class="buttons">
				<button type="button" aria-label={`${one}: ${t("moveUp")}`} disabled={i === 0 || i >= chosen.length} onClick={() => swap(i, i - 1)}>
					↑
				</button>
				<button type="button" aria-label={`${one}: ${t("moveDown")}`} disabled={i >= chosen.length - 1} onClick={() => swap(i, i + 1)}>
					↓
				</button>
			</span>
		</div>
	);
	return (
		<div class="ordered" {...groupOf(common)}>
			{[...new Set([...chosen, ...from.map((c) => c.value)])].map(row)}
		</div>
	);
}

/** All tags that guests have. */
export const usedTags = (all: Resource[] = []) => [...new Set(all.flatMap(tagsOf))].sort(collator.compare);

/** Tags. The one that is being typed is part of the value already. */
export function TagEditor({ common, value, set }: ControlProps) {
	const [draft, setDraft] = useState("");
	const known = usedTags(useStore((s) => s.resources));
	const tags = draft ? listOf(value).slice(0, -1) : listOf(value);
	const write = (list: string[], typed = draft) => {
		setDraft(typed);
		set([...new Set(list), typed].filter(Boolean).join(";"));
	};
	const type = (text: string) => {
		const words = text.split(/[;, ]+/);
		write([...tags, ...words.slice(0, -1)], words.at(-1));
	};
	const finish = (e: KeyboardEvent) => {
		if (e.key !== "Enter" || !draft) return;
		e.preventDefault();
		write([...tags, draft], "");
	};
	return (
		<div class="chips">
			{tags.map((tag) => (
				<button type="button" class="plain" key={tag} aria-label={`${t("remove")} ${tag}`} onClick={() => write(tags.filter((one) => one !== tag))}>
					<Tag name={tag}> ✕</Tag>
				</button>
			))}
			<input
				type="text"
				{...common}
				required={common.required && !value}
				list={`${common.id}-list`}
				autocomplete="off"
				placeholder={t("addTag")}
				value={draft}
				onInput={(e) => type(e.currentTarget.value)}
				onKeyDown={finish}
			/>
			<datalist id={`${common.id}-list`}>
				<Options of={known.filter((tag) => !tags.includes(tag)).map((tag) => ({ value: tag, text: tag }))} />
			</datalist>
		</div>
	);
}

const guestColumns: Column<Resource>[] = [
	{ head: t("number"), cell: (g) => g.vmid, sort: (g) => g.vmid },
	{ head: t("name"), cell: (g) => <b>{g.name}</b>, sort: (g) => g.name },
	{ head: t("state"), cell: (g) => <State of={g.template ? "template" : g.status} />, sort: (g) => g.status, room: 1 },
	{ head: t("node"), cell: (g) => g.node, room: 1 },
	{ head: t("pool"), cell: (g) => g.pool, room: 1 },
];

/** Guests in a table to tick. The value is a list of their VMIDs, or of what id returns. */
export function GuestPicker({
	common,
	value,
	set,
	id = (g) => String(g.vmid),
	only,
}: ControlProps & { id?: (g: Resource) => string; only?: (g: Resource) => boolean }) {
	const [words, setWords] = useState("");
	const guests = useStore((s) => s.resources)?.filter((g) => isGuest(g) && (!only || only(g))) ?? [];
	const chosen = new Set(listOf(value));
	const choose = (ids: Set<string>) => set([...ids].join(","));
	const toggle = (g: Resource) => choose(chosen.delete(id(g)) ? chosen : chosen.add(id(g)));
	return (
		<div class="picker" {...groupOf(common)}>
			<div class="bar">
				<Filter value={words} set={setWords} />
				<span class="quiet">{t("selected", chosen.size)}</span>
			</div>
			<Table label={t("guests")} rows={search(guests, words)} columns={guestColumns} id={id} chosen={chosen} choose={choose} open={toggle} />
		</div>
	);
}
