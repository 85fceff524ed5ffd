// Users, their tokens, groups, roles and realms, and who may do what.

import { ask, at } from "../api";
import type { Offers } from "../parts/actions";
import { textOf } from "../parts/codec";
import { showPanel } from "../parts/dialog";
import { openForm } from "../parts/form";
import { showText } from "../parts/log";
import { Register, type Row } from "../parts/register";
import { sure } from "../parts/task";
import { aclPath } from "../rights";
import type { Resource } from "../store";
import { t } from "../texts";

function userOffers(user: Row): Offers {
	const userid = textOf(user.userid);
	const privileges = async () => {
		const paths = Object.entries(await ask<Record<string, object>>("GET", "/access/permissions", { userid }));
		showText(`${userid}: ${t("privileges")}`, paths.map(([path, held]) => `${path}\n  ${Object.keys(held).join(" ")}`).join("\n"));
	};
	return [
		{ name: t("tokens"), act: () => showPanel(userid, <Tokens userid={userid} />) },
		{ name: t("privileges"), act: privileges },
		{
			name: t("changePassword"),
			act: () =>
				openForm({
					title: `${userid}: ${t("changePassword")}`,
					method: "PUT /access/password",
					fields: ["password", "confirmation-password"],
					fixed: { userid },
					brief: true,
				}),
		},
		{ name: t("secondFactor"), act: () => showPanel(userid, <Factors userid={userid} />) },
	];
}

/** The second factors of another user, who may have lost one or be locked out. */
function Factors({ userid }: { userid: string }) {
	const remove = ({ id }: Row) =>
		openForm({
			title: `${userid}: ${t("remove")}`,
			method: "DELETE /access/tfa/{userid}/{id}",
			of: { userid, id },
			fields: ["password"],
			labels: { password: t("oldPassword") },
			verb: t("remove"),
			bad: true,
		});
	return (
		<Register
			name="secondFactor"
			at="/access/tfa/{userid}"
			of={{ userid }}
			id="id"
			columns={["type", "description", "created"]}
			actions={(row) => [{ name: t("remove"), act: () => remove(row) }]}
			buttons={[{ name: t("unlock"), act: () => sure({ to: userid, name: t("unlock"), call: ["PUT", at`/access/users/${userid}/unlock-tfa`] }) }]}
		/>
	);
}

export function Tokens({ userid }: { userid: string }) {
	const list = "/access/users/{userid}/token";
	const reveal = (made: unknown) => showText(t("tokens"), `${(made as Row)["full-tokenid"]}=${(made as Row).value}`, t("keepSecret"));
	const keys = ["tokenid", "comment", "expire", "privsep"];
	return (
		<Register name="tokens" at={list} of={{ userid }} id="tokenid" columns={keys} fields={keys} add={{ method: `POST ${list}/{tokenid}`, done: reveal }} />
	);
}

const synchronise = (realm: Row) =>
	openForm({
		title: `${realm.realm}: ${t("sync")}`,
		method: "POST /access/domains/{realm}/sync",
		of: realm,
		fields: ["scope", "remove-vanished", "enable-new", "dry-run"],
		verb: t("sync"),
	});

export const Permissions = () => (
	<>
		<Grants />
		<Register
			name="users"
			at="/access/users"
			query={{ full: 1 }}
			file="user.cfg"
			id="userid"
			needs="User.Modify"
			columns={["userid", "enable", "groups", "email", "expire", "comment"]}
			fields={["userid", "password", "firstname", "lastname", "groups", "email", "expire", "enable", "comment"]}
			builtIn={(u) => u.userid === "root@pam"}
			actions={userOffers}
		/>
		<Register name="groups" at="/access/groups" id="groupid" needs="Group.Allocate" columns={["groupid", "comment", "users"]} fields={["groupid", "comment"]} />
		<Register
			name="realms"
			at="/access/domains"
			file="domains.cfg"
			id="realm"
			detail
			columns={["realm", "type", "comment"]}
			fields={["realm", "type", "comment", "default"]}
			builtIn={(r) => r.type === "pam" || r.type === "pve"}
			actions={(r) => [(r.type === "ldap" || r.type === "ad") && { name: t("sync"), act: () => synchronise(r) }]}
		/>
		<Register
			name="syncJobs"
			at="/cluster/jobs/realm-sync"
			id="id"
			needs="User.Modify"
			columns={["id", "realm", "schedule", "next-run", "comment"]}
			fields={["id", "realm", "schedule", "scope", "enabled", "comment"]}
			add={{ method: "POST /cluster/jobs/realm-sync/{id}" }}
		/>
		<Register
			name="roles"
			at="/access/roles"
			id="roleid"
			needs="Sys.Modify"
			columns={["roleid", "privs"]}
			fields={["roleid", "privs"]}
			builtIn={(r) => Boolean(r.special)}
		/>
	</>
);

/** Roles on paths: all of them, or those on one object. They have no names: one is taken away by saying it again. */
export function Grants({ of }: { of?: Resource }) {
	const path = of && aclPath(of);
	const remove = (g: Row) =>
		sure({
			to: textOf(g.id),
			name: t("remove"),
			call: ["PUT", "/access/acl", { path: textOf(g.path), roles: textOf(g.roleid), [`${g.type}s`]: textOf(g.ugid), delete: 1 }],
		});
	return (
		<Register
			name="permissions"
			at="/access/acl"
			id="id"
			columns={["path", "ugid", "roleid", "propagate"]}
			cells={{ ugid: (g) => `${g.type === "group" ? "@" : ""}${g.ugid}` }}
			rows={(all: Row[]) => all.filter((g) => !path || g.path === path).map((g) => ({ ...g, id: `${g.path} ${g.ugid} ${g.roleid}` }))}
			fields={["path", "roles", "users", "groups", "tokens", "propagate"]}
			add={{ method: "PUT /access/acl", brief: true, fixed: path ? { path } : {} }}
			edit={false}
			remove={remove}
		/>
	);
}
