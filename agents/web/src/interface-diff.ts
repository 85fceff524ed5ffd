// What the diff of a node's interfaces says.

/** The changed lines of a unified diff, each group after the interface that it belongs to. Comments of the file are left out. */
export function byInterface(diff: string): string[] {
	const lines: string[] = [];
	let [current, named] = ["", ""];
	for (const line of diff.split("\n").slice(2)) {
		// The head of a hunk has the last stanza that begins above it.
		current = line.startsWith("@@") ? (/@@ iface (\S+)/.exec(line)?.[1] ?? "") : (/^.(?:auto|iface|allow-\w+) (\S+)/.exec(line)?.[1] ?? current);
		if (!/^[-+]\s*\S/.test(line) || (!current && /^.#/.test(line))) continue;
		if (current !== named) lines.push(current ? `${current}:` : "…");
		named = current;
		lines.push(line);
	}
	return lines;
}

/** The addresses that a diff puts in the place of others. */
export function newAddresses(diff: string): string[] {
	const found = (sign: string) => [...diff.matchAll(/^([-+])\s*address\s+([\da-f.:]+)/gim)].filter((m) => m[1] === sign).map((m) => m[2] ?? "");
	const [removed, added] = [found("-"), found("+")];
	const losesOne = removed.some((address) => !added.includes(address)) || /^-iface .* dhcp/m.test(diff);
	return losesOne ? added.filter((address) => !removed.includes(address)) : [];
}
