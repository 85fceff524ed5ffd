// The manual pages, which the node serves as their sources in mdoc(7): #/manual/qm.conf.5.

import type { ComponentChildren } from "preact";
import { Refusal } from "../api";
import { Failure } from "../parts/dialog";
import { useResult } from "../parts/load";
import { link, useRoute } from "../router";
import { t } from "../texts";

async function fetchPart(name: string): Promise<string> {
	const answer = await fetch(`/page/manual-${encodeURIComponent(name)}.txt`);
	if (!answer.ok) throw new Refusal(0, t("gone"));
	return answer.text();
}

export function Manual() {
	const [, name = "etcpve-web.7"] = useRoute();
	const { data, failure } = useResult(() => Promise.all([fetchPart(name), fetchPart("index")]), name);
	const pages = data?.[1].split("\n") ?? [];
	return (
		<>
			<header class="bar">
				<h2>{name.replace(/\.(\d)$/, "($1)")}</h2>
				<span class="buttons">
					<select aria-label={t("manual")} value={name} onChange={(e) => location.assign(link("manual", e.currentTarget.value))}>
						{pages.map((page) => (
							<option key={page}>{page}</option>
						))}
					</select>
				</span>
			</header>
			<Failure of={failure} />
			{data && (
				<article class="card manual" lang="en">
					{blocksOf(data[0], pages)}
				</article>
			)}
		</>
	);
}

const escapes: Record<string, string> = {
	e: "\\",
	"&": "",
	"-": "-",
	" ": " ",
	"(dq": '"',
	"(aq": "'",
	"(em": "—",
	"(en": "–",
	"(ha": "^",
	"(ti": "~",
	"(ga": "`",
	"(mu": "×",
	"(->": "→",
	"(lq": "“",
	"(rq": "”",
};
const plain = (text: string) => text.replace(/\\(\(..|f.|.)/g, (_, name: string) => escapes[name] ?? "");

const enclosures: Record<string, string> = { Op: "[]", Dq: "“”", Sq: "‘’", Qq: '""', Pq: "()", Bq: "[]", Brq: "{}", Aq: "<>" };
const looks: Record<string, "code" | "em" | "b" | "span"> = {
	Cm: "code",
	Ic: "code",
	Li: "code",
	Ql: "code",
	Pa: "code",
	Fl: "code",
	Ev: "code",
	Dv: "code",
	Er: "code",
	Ar: "em",
	Em: "em",
	Va: "em",
	Sx: "em",
	Sy: "b",
	Nm: "b",
	No: "span",
	Lk: "span",
	Mt: "span",
};

/** The words of a line of macros, with a blank before each that needs one. */
function inline(line: string, name: string, pages: string[]): ComponentChildren[] {
	const words = line.match(/"(?:[^"]|"")*"|(?:\\.|\S)+/g) ?? [];
	const out: ComponentChildren[] = [];
	let [macro, closing, glued] = ["No", "", false];
	const put = (part: ComponentChildren, glue = false) => {
		out.push(glued ? "" : " ", part);
		glued = glue;
	};
	const isClosing = (word = "") => /^[.,:;)\]?!]$/.test(word);
	for (let i = 0; i < words.length; i++) {
		const word = words[i] ?? "";
		const Look = looks[macro] ?? "span";
		if (isClosing(word)) {
			if (words.slice(i).every(isClosing)) [out[out.length], closing] = [closing, ""];
			out.push(word);
		} else if (/^([([]|Oo)$/.test(word)) put(word === "Oo" ? "[" : word, true);
		else if (word === "Oc") out.push("]");
		else if (word === "Ns") glued = true;
		else if (word === "Ta") put("—");
		else if (/^X[oc]$/.test(word)) continue;
		else if (Object.hasOwn(enclosures, word)) {
			put(enclosures[word]?.[0], true);
			[macro, closing] = ["No", enclosures[word]?.[1] + closing];
		} else if (word === "Xr") {
			const [page, section] = [words[++i], words[++i]];
			put(pages.includes(`${page}.${section}`) ? <a href={link("manual", `${page}.${section}`)}>{`${page}(${section})`}</a> : `${page}(${section})`);
		} else if (Object.hasOwn(looks, word)) {
			macro = word;
			if (word === "Nm" && !/^[a-z]/.test(words[i + 1] ?? "")) put(<b>{name}</b>);
		} else put(<Look>{(macro === "Fl" && word !== "|" ? "-" : "") + plain(word.replace(/^"(.*)"$/, "$1").replaceAll('""', '"'))}</Look>);
	}
	return [...out, closing];
}

type Block = { Tag: "h3" | "h4" | "p" | "pre"; look?: string; parts: ComponentChildren[] };

/** A page as headings, paragraphs and displays. The items of lists are paragraphs that are indented. */
function blocksOf(source: string, pages: string[]) {
	const name = /^\.Nm (\S+)/m.exec(source)?.[1] ?? "";
	const blocks: Block[] = [];
	const lists: string[] = [];
	const begin = (Tag: Block["Tag"], parts: ComponentChildren[] = [], look = lists.length > 0 ? "inner" : "") => blocks.push({ Tag, look, parts });
	for (const line of source.replaceAll("\\\n", "").split("\n")) {
		const [, macro, rest = ""] = /^\.(\S*) ?(.*)/.exec(line) ?? [];
		const last = blocks.at(-1);
		if (macro === undefined) last?.parts.push(last.Tag === "pre" ? `${plain(line)}\n` : ` ${plain(line)}`);
		else if (/^(\\"|Dd|Dt|Os|Bk|Ek|Sm|$)/.test(macro)) continue;
		else if (macro === "Bl") lists.push(rest);
		else if (macro === "Bd") begin(rest.includes("-literal") ? "pre" : "p");
		else if (macro === "Nd") last?.parts.push(` – ${plain(rest)}`);
		else if (macro === "It" && /-bullet|-enum|-dash/.test(lists.at(-1) ?? "")) begin("p", ["•"]);
		else if (/^(Sh|Ss|It|Dl|D1|Pp|Ed|El)$/.test(macro)) {
			if (macro === "El") lists.pop();
			if (rest)
				begin(macro === "Sh" ? "h3" : macro === "Ss" ? "h4" : macro === "Dl" ? "pre" : "p", inline(rest, name, pages), macro === "It" ? "term" : undefined);
			begin("p");
		} else last?.parts.push(...inline(`${macro} ${rest}`, name, pages));
	}
	return blocks
		.filter((block) => block.parts.length > 0)
		.map(({ Tag, look, parts }, i) => (
			<Tag key={i} class={Tag === "pre" ? "log" : look}>
				{parts}
			</Tag>
		));
}
