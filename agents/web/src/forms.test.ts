// Tests of what forms do to property strings and to the API's refusals.

import assert from "node:assert/strict";
import { test } from "node:test";
import { withKey } from "./parts/propertystring";
import { byKey, inWords, type Language } from "./parts/wording";

test("a key without effect that the API requires comes and goes with the others", () => {
	const migration = { type: { default_key: 1, ignored: true, enum: ["secure", "insecure"] }, network: { optional: 1 } };
	assert.equal(withKey(migration, "", "network", "10.0.0.0/24"), "secure,network=10.0.0.0/24");
	assert.equal(withKey(migration, "secure,network=10.0.0.0/24", "network", ""), "");
	assert.equal(withKey(migration, "type=insecure", "network", "10.0.0.0/24"), "type=insecure,network=10.0.0.0/24");
	assert.equal(withKey(migration, "insecure,network=10.0.0.0/24", "network", ""), "insecure");
});

test("no word of the parser reaches a field", () => {
	const language: Language = { say: (text, inserted) => `${text}(${/^(at|needed)/.test(text) ? inserted : ""})`, label: (name) => `<${name}>` };
	const shown = (name: string, reason: string) => byKey(name, reason).map(([key, text]) => `${key} ${inWords(language, text)}`);
	assert.deepEqual(shown("memory", "invalid format - format error\nmemory.current: value must have a minimum value of 16\n"), [
		"memory.current atLeastValue(16)",
	]);
	assert.deepEqual(
		shown(
			"ipconfig0",
			"invalid format - format error\nipconfig0.ip: missing property - 'ipconfig0.gw' requires this property\nipconfig0.gw6: invalid format - no: address\n",
		),
		["ipconfig0.ip neededFor(<ipconfig0.gw>)", "ipconfig0.gw6 no: address"],
	);
	assert.deepEqual(shown("zone", "value does not match the regex pattern"), ["zone notAllowedHere()"]);
	assert.deepEqual(shown("vmid", "VM 100 already exists"), ["vmid VM 100 already exists"]);
});
