// Rows that go by their position, such as firewall rules.

type Row = Record<string, unknown>;

const contentOf = ({ pos: _, digest: __, ...rest }: Row) => JSON.stringify(Object.entries(rest).sort());

/** Finds a row in a later version of its list, by what it says. Of equal rows, none can be told from the others once the list has changed. */
export function findMoved(rows: Row[], old: Row): Row | undefined {
	const equal = rows.filter((row) => contentOf(row) === contentOf(old));
	return equal.length === 1 ? equal[0] : equal.find((row) => row.pos === old.pos && row.digest === old.digest);
}
