// Users, their tokens, groups, roles and realms, and who may do what.

import { ask, fill } from "../api";
import type { Offers } from "../parts/actions";
import { choice, listOf, useChoices } from "../parts/choices";
import { textOf } from "../parts/codec";
import { showPanel } from "../parts/dialog";
import { isOn } from "../parts/field";
import { type Editor, openForm, Setting } from "../parts/form";
import { jobCells, jobName } from "../parts/job";
import { useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { checkPassword, NewPassword } from "../parts/password";
import { Privileges, PrivilegeTicks, summaryOf } from "../parts/privileges";
import { display, Register, type Row } from "../parts/register";
import { Sections } from "../parts/sections";
import { useStatus } from "../parts/status";
import { run, sure } from "../parts/task";
import { aclPath, isRoot, may } from "../rights";
import { forget, type Resource, snapshot, tell } from "../store";
import { labelOf, type Text, t, valueName, word } from "../texts";
import { GrantFields, RealmFields, UserFields } from "./access-forms";

export const changePassword = (userid: string) =>
	openForm({
		title: `${userid}: ${t("changePassword")}`,
		method: "PUT /access/password",
		body: () => (
			<>
				<NewPassword label={t("newPassword")} />
				{!isRoot() && <Setting name="confirmation-password" help="" required />}
			</>
		),
		check: checkPassword,
		fixed: { userid },
		brief: true,
		done: () => tell({ text: t("passwordChanged", userid) }),
	});

const unlockLogin = (userid: string) =>
	sure({
		to: userid,
		name: t("unlockLogin"),
		text: t("sureUnlockLogin", userid),
		mild: true,
		call: ["PUT", fill("/access/users/{userid}/unlock", { userid })],
	});

function userOffers(user: Row): Offers {
	const userid = textOf(user.userid);
	const privileges = async () => {
		const paths = Object.entries(await ask<Record<string, object>>("GET", "/access/permissions", { userid }));
		// Paths with the same privileges share an entry, as most inherit theirs.
		const shared = new Map<string, string[]>();
		for (const [path, held] of paths) {
			const names = Object.keys(held).sort().join();
			if (names) shared.set(names, [...(shared.get(names) ?? []), path].sort());
		}
		const entries = [...shared].map(([names, on]) => [<b key={on}>{on.join(", ")}</b>, <Privileges key={names} of={listOf(names)} />]);
		showPanel(`${userid}: ${t("privileges")}`, entries.length > 0 ? entries : <p class="nothing">{t("empty")}</p>);
	};
	return [
		{ name: t("tokens"), act: () => showPanel(userid, <Tokens userid={userid} />) },
		{ name: t("privileges"), act: privileges },
		{ name: t("changePassword"), act: () => changePassword(userid) },
		{ name: t("secondFactor"), act: () => showPanel(userid, <Factors userid={userid} />) },
		may("User.Modify") && { name: t("unlockLogin"), act: () => unlockLogin(userid) },
	];
}

const removeFactor = ({ userid, id, description, type }: Row) =>
	openForm({
		title: `${userid}: ${t("remove")}`,
		method: "DELETE /access/tfa/{userid}/{id}",
		of: { userid, id },
		text: t("sureRemoveFactor", textOf(description || type), textOf(userid)),
		fields: isRoot() ? [] : ["password"],
		labels: { password: t("oldPassword") },
		verb: t("remove"),
		brief: true,
		bad: true,
	});

const editFactor = (factor: Row) =>
	openForm({
		title: `${factor.userid}: ${t("secondFactor")}`,
		method: "PUT /access/tfa/{userid}/{id}",
		of: factor,
		values: factor,
		fields: ["description", "enable", ...(isRoot() ? [] : ["password"])],
		labels: { password: t("oldPassword") },
		brief: true,
	});

const unlock = (userid: string) =>
	sure({ to: userid, name: t("unlock"), text: t("sureUnlockUser", userid), mild: true, call: ["PUT", fill("/access/users/{userid}/unlock-tfa", { userid })] });

/** Whether too many wrong answers have locked a user's one-time codes, or all factors for a while. */
function locksOf(user?: Row) {
	const all = Number(user?.["tfa-locked-until"]) > Date.now() / 1000;
	return { all, codes: all || !!user?.["totp-locked"] };
}

const enabledUnless = (isLocked: boolean, row: Row, text: Text) => (isLocked ? <span class="state bad">{t(text)}</span> : display("enable", row.enable));

/** The second factors of all users or of one, who may have lost one or be locked out. */
const Factors = ({ userid }: { userid?: string }) => (
	<Register
		name="secondFactor"
		at="/access/tfa"
		id="key"
		rows={(all: (Row & { entries: Row[] })[]) =>
			all
				.filter((u) => !userid || u.userid === userid)
				.flatMap((u) =>
					u.entries.map((e) => ({ enable: 1, ...e, userid: u.userid, isLocked: locksOf(u)[e.type === "totp" ? "codes" : "all"], key: `${u.userid} ${e.id}` })),
				)
		}
		columns={["userid", "type", "enable", "description", "created"]}
		cells={{
			type: (f) => (
				<>
					{word(textOf(f.type))} {!!f.isLocked && <small class="cramped1">{t("locked")}</small>}
				</>
			),
			enable: (f) => enabledUnless(!!f.isLocked, f, "locked"),
			description: (f) => (f.remaining === undefined ? textOf(f.description) : t("keysLeft", Number(f.remaining))),
		}}
		actions={(row) => [
			!!row.isLocked && { name: t("unlock"), act: () => unlock(textOf(row.userid)) },
			row.type !== "recovery" && { name: t("edit"), act: () => editFactor(row) },
			{ name: t("remove"), act: () => removeFactor(row) },
		]}
	/>
);

const lastUse = (row: Row) => [display("last-used", row["last-used"]), row["last-address"]].filter(Boolean).join(" · ");

const AllTokens = () => (
	<Register
		name="tokens"
		none="noTokens"
		at="/access/users"
		query={{ full: 1 }}
		id="id"
		rows={(users: { userid: string; tokens?: Row[] }[]) =>
			users.flatMap(({ userid, tokens }) => (tokens ?? []).map((token) => ({ ...token, userid, id: `${userid}!${token.tokenid}` })))
		}
		columns={["id", "comment", "last-used", "expire", "privsep", "root"]}
		cells={{ "last-used": lastUse }}
		actions={({ userid }) => [{ name: t("edit"), act: () => showPanel(textOf(userid), <Tokens userid={textOf(userid)} />) }]}
	/>
);

/** A user who may not grant roles could give a token with separate privileges few or none. */
const withOwnRights = { begin: { privsep: "0" }, text: t("tokenWithOwnRights") };

export function Tokens({ userid }: { userid: string }) {
	const list = "/access/users/{userid}/token";
	const reveal = (made: unknown) => showText(t("tokens"), `${(made as Row)["full-tokenid"]}=${(made as Row).value}`, t("keepSecret"));
	const idOf = (token: Row) => `${userid}!${token.tokenid}`;
	const grants = useLoad<Row[]>("/access/acl").data;
	const lacksRights = (token: Row) => isOn(token.privsep ?? 1) && !!grants && !grants.some((g) => g.ugid === idOf(token));
	const name = (token: Row) => (
		<>
			<b>{textOf(token.tokenid)}</b> {lacksRights(token) && <span class="state warn">{t("tokenHasNoRights")}</span>}
		</>
	);
	const keys = ["tokenid", "comment", "expire", "privsep", ...(userid === "root@pam" ? ["root"] : [])];
	return (
		<Register
			name="tokens"
			noun="token"
			removal="sureRemoveToken"
			at={list}
			of={{ userid }}
			id="tokenid"
			columns={[...keys, "last-used"]}
			cells={{ tokenid: name, "last-used": lastUse }}
			actions={(token) => [isOn(token.privsep ?? 1) && { name: t("permissions"), act: () => showPanel(idOf(token), <Grants holder={idOf(token)} />) }]}
			fields={keys}
			add={{ method: `POST ${list}/{tokenid}`, done: reveal, ...(!may("Permissions.Modify") && withOwnRights) }}
			edit={{ fields: [...keys, "regenerate"], done: (answer) => (answer as Row).value && reveal(answer) }}
		/>
	);
}

/** The node needs a scope, unless the realm has a default for it. */
async function synchronise(realm: Row) {
	const defaults = (await ask<Row>("GET", fill("/access/domains/{realm}", realm)))["sync-defaults-options"];
	await openForm({
		rules: { scope: { optional: 0 } },
		begin: { scope: /scope=(\w+)/.exec(textOf(defaults))?.[1] ?? "both" },
		title: `${realm.realm}: ${t("sync")}`,
		method: "POST /access/domains/{realm}/sync",
		of: realm,
		fields: ["scope", "remove-vanished", "enable-new", "dry-run"],
		verb: t("sync"),
	});
}

async function testRealm({ realm }: Row) {
	const waiting = tell({ text: `${realm}: ${t("checking")}`, isBusy: true });
	await ask("GET", fill("/access/domains/{realm}/check", { realm })).finally(() => forget(waiting));
	tell({ text: `${realm}: ${t("realmWorks")}` });
}

const confirmNamesakes = (realm: Row) =>
	openForm({
		title: `${realm.realm}: ${t("confirmNamesakes")}`,
		method: "POST /access/domains/{realm}/confirm",
		of: realm,
		text: t("sureConfirmNamesakes"),
		fields: ["users", "groups", "all"],
		verb: t("confirmNamesakes"),
		brief: true,
		bad: true,
	});

function Users() {
	const factors = useLoad<Row[]>("/access/tfa").data;
	const isLocked = (user: Row) => locksOf(factors?.find((f) => f.userid === user.userid)).codes;
	return (
		<Register
			name="users"
			noun="user"
			removal={(u) => (u.userid === snapshot().session?.username ? "sureRemoveOwnUser" : "sureRemoveUser")}
			at="/access/users"
			query={{ full: 1 }}
			file="user.cfg"
			id="userid"
			needs="User.Modify"
			columns={["userid", "enable", "name", "groups", "email", "expire", "last-used"]}
			cells={{
				enable: (u) => enabledUnless(isLocked(u), u, "factorIsLocked"),
				name: (u) => [u.firstname, u.lastname].filter(Boolean).join(" ") || textOf(u.comment),
				"last-used": lastUse,
			}}
			form={{ body: (editor) => <UserFields {...editor} />, brief: true, wide: true }}
			add={{
				begin: { realm: "pve" },
				check: checkPassword,
				done: (_, { userid, path, role }) => path && run(t("permissions"), "PUT", "/access/acl", { path, roles: role, users: userid }),
			}}
			builtIn={(u) => u.userid === "root@pam"}
			actions={userOffers}
		/>
	);
}

const Groups = () => (
	<Register
		name="groups"
		noun="group"
		removal="sureRemoveGroup"
		at="/access/groups"
		id="groupid"
		needs="Group.Allocate"
		columns={["groupid", "comment", "users"]}
		fields={["groupid", "comment"]}
	/>
);

function RoleFields({ before }: Editor) {
	const all = useChoices("privs", { format: "pve-priv-list" });
	return (
		<>
			{!before.roleid && <Setting name="roleid" label={t("name")} help="" />}
			<Setting name="privs" help="" control={PrivilegeTicks} choices={all} />
		</>
	);
}

const privilegesOf = (role: Row) => listOf(textOf(role.privs));

const Roles = () => (
	<Register
		name="roles"
		noun="role"
		removal="sureRemoveRole"
		at="/access/roles"
		id="roleid"
		needs="Sys.Modify"
		columns={["roleid", "kind", "privs"]}
		cells={{ kind: (r) => t(r.special ? "builtInRole" : "customRole"), privs: (r) => summaryOf(privilegesOf(r)) }}
		form={{ body: (editor) => <RoleFields {...editor} />, brief: true, wide: true }}
		readOnly={(r) => Boolean(r.special)}
		actions={(r) => [!!r.special && { name: t("privileges"), act: () => showPanel(`${t("role")} ${r.roleid}`, <Privileges of={privilegesOf(r)} />) }]}
	/>
);

const isBuiltInRealm = (realm: Row) => realm.type === "pam" || realm.type === "pve";
const isDirectory = (realm: Row) => realm.type === "ldap" || realm.type === "ad";

function realmOffers(realm: Row): Offers {
	return [
		isDirectory(realm) && { name: t("sync"), act: () => synchronise(realm) },
		!isBuiltInRealm(realm) && { name: t("test"), act: () => testRealm(realm) },
		isDirectory(realm) && { name: t("confirmNamesakes"), act: () => confirmNamesakes(realm) },
	];
}

const runSyncJob = (job: Row) =>
	sure({
		to: jobName(job),
		name: t("runNow"),
		text: t("sureRunSyncJob", textOf(job.realm)),
		mild: true,
		call: ["POST", "/etcpve/jobs/run", { id: textOf(job.id) }],
	});

function SyncJobs() {
	const facts = useStatus("jobs.cfg", 10)?.facts;
	const directories = useLoad<Row[]>("/access/domains")
		.data?.filter(isDirectory)
		.map((r) => choice(textOf(r.realm)));
	// The file needs both, although the API's schema calls them optional, as in Proxmox VE.
	const rules = { realm: { optional: 0 }, scope: { optional: 0 } };
	return (
		<Register
			name="syncJobs"
			noun="syncJob"
			describe={jobName}
			at="/cluster/jobs/realm-sync"
			id="id"
			needs="User.Modify"
			columns={["comment", "result", "realm", "schedule", "next-run"]}
			cells={jobCells(facts)}
			fields={["id", "comment", "realm", "schedule", "scope", "enabled"]}
			form={{ labels: { comment: t("name"), result: labelOf("last_sync") } }}
			add={{ method: "POST /cluster/jobs/realm-sync/{id}", rules, choices: { realm: directories }, begin: { scope: "both" } }}
			actions={(job) => [may("User.Modify") && { name: t("runNow"), act: () => runSyncJob(job) }]}
		/>
	);
}

const Realms = () => (
	<>
		<Register
			name="realms"
			noun="realm"
			removal="sureRemoveRealm"
			at="/access/domains"
			file="domains.cfg"
			id="realm"
			detail
			columns={["realm", "type", "comment"]}
			cells={{ type: (r) => valueName("realm.type", textOf(r.type)) }}
			form={{ body: (editor) => <RealmFields {...editor} /> }}
			add={{ begin: { type: "ldap" } }}
			builtIn={isBuiltInRealm}
			actions={realmOffers}
		/>
		<SyncJobs />
	</>
);

export const Permissions = () => (
	<Sections
		at="permissions"
		of={{ users: Users, permissions: Grants, groups: Groups, roles: Roles, tokens: AllTokens, secondFactor: Factors, realms: Realms }}
	/>
);

/** Roles on paths: all of them, those on one object, or those of one token. They have no names: one is taken away by saying it again. */
export function Grants({ of, holder }: { of?: Resource; holder?: string }) {
	const path = of && aclPath(of);
	const remove = (g: Row) =>
		sure({
			to: t("permission"),
			name: t("remove"),
			text: t("sureRevoke", textOf(g.ugid), textOf(g.roleid), textOf(g.path)),
			call: ["PUT", "/access/acl", { path: textOf(g.path), roles: textOf(g.roleid), [`${g.type}s`]: textOf(g.ugid), delete: 1 }],
		});
	return (
		<Register
			name="permissions"
			at="/access/acl"
			id="id"
			columns={["path", "ugid", "roleid", "propagate"]}
			cells={{
				ugid: (g) => (
					<>
						{`${g.type === "group" ? "@" : ""}${g.ugid}`} <small class="cramped1">{textOf(g.roleid)}</small>
					</>
				),
			}}
			rows={(all: Row[]) =>
				all.filter((g) => (!path || g.path === path) && (!holder || g.ugid === holder)).map((g) => ({ ...g, id: `${g.path} ${g.ugid} ${g.roleid}` }))
			}
			noun="permission"
			form={{ body: (editor) => <GrantFields {...editor} fixedPath={!!path} fixedHolder={!!holder} /> }}
			add={{
				method: "PUT /access/acl",
				brief: true,
				fixed: { ...(path && { path }), ...(holder && { tokens: holder }) },
				begin: may("Permissions.Modify") ? {} : { propagate: "0" },
			}}
			edit={false}
			remove={remove}
		/>
	);
}
