// The refusals of the API's parser in the user's words. The API keeps its texts for other clients. This file needs no browser, and has unit tests.

/** The parser's texts, and the names of the page's own. What a pattern captures is inserted. */
const wordings = [
	[/type check \('integer'\) failed(?: - got '.*')?/, "wholeNumberWanted"],
	[/type check \('number'\) failed(?: - got '.*')?/, "numberWanted"],
	[/value may only be (\d+) characters long/, "atMostCharacters"],
	[/value must be at least (\d+) characters long/, "atLeastCharacters"],
	[/value must have a minimum value of (\S+)/, "atLeastValue"],
	[/value must have a maximum value of (\S+)/, "atMostValue"],
	[/value '.*' does not have a value in the enumeration '(.*)'/, "oneOfThese"],
	[/there are \d+ backups and prune-backups allows (\d+), but remove=0 .*/, "backupLimitReached"],
	[/.*cluster not ready - no quorum\?/, "noQuorumToSave"],
	[/value does not match the regex pattern/, "notAllowedHere"],
	[/property is missing and it is not optional/, "valueNeeded"],
	[/missing property - '(.*)' requires this property/, "neededFor"],
	[/property is not defined in schema.*/, "unknownOption"],
	[/wrong file extension/, "wrongFileEnding"],
] as const;

/** The page's texts and labels. */
export type Language = { say: (text: (typeof wordings)[number][1], inserted: string) => string; label: (name: string) => string };

/** A reason without the parser's words. */
export function inWords({ say, label }: Language, reason: string): string {
	const bare = reason.replace(/invalid format - (format error\s*)?/g, "").trim();
	return wordings.reduce((text, [pattern, name]) => text.replace(pattern, (_, found) => say(name, name === "neededFor" ? label(found) : String(found))), bare);
}

/** Takes the refusal of a parameter apart: that of a property string has a line for each key, such as "net0.ip: …". */
export function byKey(name: string, reason: string): [string, string][] {
	const lines = reason.split("\n").filter((line) => line.startsWith(`${name}.`) && line.includes(": "));
	if (lines.length === 0) return [[name, reason]];
	return lines.map((line) => [line.slice(0, line.indexOf(": ")), line.slice(line.indexOf(": ") + 2)]);
}
