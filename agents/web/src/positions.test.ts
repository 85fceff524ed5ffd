import assert from "node:assert/strict";
import { test } from "node:test";
import { findMoved } from "./positions";

const ssh = { pos: 0, digest: "a", dport: "22" };
const listOf = (digest: string, ...ports: string[]) => ports.map((dport, pos) => ({ dport, pos, digest }));

test("a rule is found after another was put before it", () => assert.equal(findMoved(listOf("b", "80", "22"), ssh)?.pos, 1));

test("the rule that has taken its position is not it", () => assert.equal(findMoved(listOf("b", "2222"), ssh), undefined));

test("of equal rules, one is found only in the unchanged list", () => {
	assert.equal(findMoved(listOf("a", "22", "22"), { ...ssh, pos: 1 })?.pos, 1);
	assert.equal(findMoved(listOf("b", "22", "22"), ssh), undefined);
});
