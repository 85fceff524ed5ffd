// Files that the page hands to the user.

export function saveFile(name: string, text: string, type = "text/plain") {
	const file = document.createElement("a");
	file.href = URL.createObjectURL(new Blob([text], { type }));
	file.download = name;
	file.click();
	URL.revokeObjectURL(file.href);
}

/** Rows as CSV. An apostrophe keeps spreadsheets from taking a text for a formula. */
export function csv(rows: unknown[][]): string {
	const cell = (value: unknown) =>
		`"${String(value ?? "")
			.replace(/^[=+\-@\t\r]/, "'$&")
			.replaceAll('"', '""')}"`;
	return rows.map((row) => `${row.map(cell).join(",")}\r\n`).join("");
}
