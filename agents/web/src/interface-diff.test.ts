import assert from "node:assert/strict";
import { test } from "node:test";
import { byInterface } from "./interface-diff";

test("a change far below the head of its stanza is named", () => {
	const hunk = (name: string, mtu: number) => [`@@ -9,3 +9,4 @@ iface ${name} inet static`, " \tbridge-stp off", `+\tmtu ${mtu}`, " "];
	const diff = ["--- old", "+++ new", ...hunk("vmbr0", 1450), ...hunk("vmbr3", 9000)].join("\n");
	assert.deepEqual(byInterface(diff), ["vmbr0:", "+\tmtu 1450", "vmbr3:", "+\tmtu 9000"]);
});
