// What is different between two texts, line by line.

export type Line = { sign: "+" | "-"; text: string; at: number };

/** More lines than that on both sides are not compared one by one. */
const most = 2_000_000;

/** The lines that went and came, in their order. */
export function difference(before: string, after: string): Line[] {
	let [a, b] = [before, after].map((text) => text.replace(/\n$/, "").split("\n")) as [string[], string[]];
	if (before === "") a = [];
	if (after === "") b = [];
	let from = 0;
	while (from < a.length && from < b.length && a[from] === b[from]) from++;
	let [endA, endB] = [a.length, b.length];
	while (endA > from && endB > from && a[endA - 1] === b[endB - 1]) [endA, endB] = [endA - 1, endB - 1];
	[a, b] = [a.slice(from, endA), b.slice(from, endB)];
	const same = a.length * b.length > most ? [] : common(a, b);
	const lines: Line[] = [];
	let [i, k] = [0, 0];
	for (const [nextA, nextB] of [...same, [a.length, b.length] as const]) {
		for (; i < nextA; i++) lines.push({ sign: "-", text: a[i] ?? "", at: from + i });
		for (; k < nextB; k++) lines.push({ sign: "+", text: b[k] ?? "", at: from + k });
		[i, k] = [nextA + 1, nextB + 1];
	}
	return lines;
}

/** Pairs of equal lines, as many as there can be in the order of both. */
function common(a: string[], b: string[]): [number, number][] {
	const rest = a.map(() => new Uint16Array(b.length + 1)).concat(new Uint16Array(b.length + 1));
	const length = (i: number, k: number) => rest[i]?.[k] ?? 0;
	for (let i = a.length - 1; i >= 0; i--) {
		for (let k = b.length - 1; k >= 0; k--) {
			(rest[i] as Uint16Array)[k] = a[i] === b[k] ? length(i + 1, k + 1) + 1 : Math.max(length(i + 1, k), length(i, k + 1));
		}
	}
	const pairs: [number, number][] = [];
	for (let [i, k] = [0, 0]; i < a.length && k < b.length;) {
		if (a[i] === b[k]) pairs.push([i++, k++]);
		else if (length(i + 1, k) >= length(i, k + 1)) i++;
		else k++;
	}
	return pairs;
}

/** Lines with their signs, as the history has them too. */
export const Diff = ({ lines }: { lines: string[] }) => (
	<pre class="diff">
		{lines.map((line, i) => (
			<div key={`${i}${line}`} class={{ "+": "come", "-": "gone" }[line[0] ?? ""]}>
				{line}
			</div>
		))}
	</pre>
);
