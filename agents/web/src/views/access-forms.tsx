// The forms of users, permissions and realms.

import { useLayoutEffect } from "preact/hooks";
import { choice, listOf, named } from "../parts/choices";
import { Ticks } from "../parts/controls";
import { type Editor, Part, Setting, Settings, type Typed, usePlaced } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { NewPassword } from "../parts/password";
import { summaryOf } from "../parts/privileges";
import { aclPath, may } from "../rights";
import { isGuest, nameOf, snapshot } from "../store";
import { t, valueName } from "../texts";

const useList = <T = Typed>(path: string, query = {}) => useLoad<T[]>(path, query, once).data;

/** The paths of everything that the cluster has. Others can be typed. */
function paths() {
	const areas = ["/", "/vms", "/pool", "/storage", "/nodes", "/sdn", "/mapping", "/access"].map((path) => choice(path, valueName("path", path)));
	const rank = (type: string) => ["pool", "storage", "node"].indexOf(type) >>> 0;
	const objects =
		snapshot()
			.resources?.filter((r) => r.type !== "network")
			.sort((a, b) => rank(a.type) - rank(b.type)) ?? [];
	return [...areas, ...new Map(objects.map((r) => [aclPath(r), choice(aclPath(r), isGuest(r) ? nameOf(r) : "")])).values()];
}

/** A role, with the privileges that it gives. */
function RoleSetting({ name, value, required }: { name: string; value?: string; required: boolean }) {
	const roles = useList("/access/roles");
	return (
		<Setting
			name={name}
			label={t("role")}
			rule={{ format: undefined }}
			required={required}
			choices={roles?.map((r) => choice(r.roleid ?? "")) ?? []}
			help={summaryOf(listOf(roles?.find((r) => r.roleid === value)?.privs))}
		/>
	);
}

export function GrantFields({ values, set, fixedPath, fixedHolder }: Editor & { fixedPath: boolean; fixedHolder: boolean }) {
	const users = useList<{ userid: string; tokens?: { tokenid: string }[] }>("/access/users", { full: 1 }) ?? [];
	const groups = useList("/access/groups") ?? [];
	const who = [...groups.map((g) => `@${g.groupid}`), ...users.flatMap((u) => [u.userid, ...(u.tokens ?? []).map((token) => `${u.userid}!${token.tokenid}`)])];
	const choose = (one: string) =>
		set({ who: one, users: "", groups: "", tokens: "", [one.startsWith("@") ? "groups" : one.includes("!") ? "tokens" : "users"]: one.replace(/^@/, "") });
	return (
		<Part>
			{!fixedPath && <Setting name="path" help={t("pathHelp")} choices={paths()} typable />}
			{!fixedHolder && (
				<Setting
					name="who"
					label={t("who")}
					rule={{}}
					required
					typable
					choices={who.map((one) => choice(one, one.startsWith("@") ? t("group") : ""))}
					set={choose}
				/>
			)}
			<RoleSetting name="roles" value={values.roles} required />
			<Setting name="propagate" />
		</Part>
	);
}

export function UserFields({ values, before, set, errors }: Editor) {
	const isNew = !before.userid;
	usePlaced("userid", "password");
	const realms = useList(isNew ? "/access/domains" : "");
	const groups = useList("/access/groups");
	const type = realms?.find((r) => r.realm === values.realm)?.type ?? values.realm;
	// A name that is typed with its realm counts as it is.
	const name = (typed: string, realm = values.realm) => {
		const own = realms?.find((r) => typed.endsWith(`@${r.realm}`))?.realm;
		set({ login: typed, realm: own ?? realm ?? "", userid: own ? typed : `${typed}@${realm}` });
	};
	useLayoutEffect(() => void (type && type !== "pve" && set({ password: "", "password-again": "" })), [type]);
	return (
		<>
			{isNew && (
				<Part>
					<Setting name="login" label={t("username")} rule={{}} required set={name} error={errors.userid} />
					<Setting
						name="realm"
						rule={{}}
						required
						help={type && t(type === "pve" ? "realmOwn" : "realmOther")}
						choices={realms?.map((r) => choice(r.realm ?? "", r.comment)) ?? []}
						set={(realm) => name((values.login ?? "").replace(`@${values.realm}`, ""), realm)}
					/>
					{type === "pve" && <NewPassword />}
				</Part>
			)}
			<Part title="person">
				<Settings names="firstname lastname email comment" />
			</Part>
			<Part title="access">
				{!!(groups?.length || values.groups) && <Setting name="groups" long control={Ticks} choices={groups?.map((g) => choice(g.groupid ?? ""))} />}
				{isNew && may("Permissions.Modify") && (
					<>
						<Setting name="path" label={t("permissionOn")} help={t("firstPermissionHelp")} rule={{}} required={!!values.role} choices={paths()} typable />
						<RoleSetting name="role" value={values.role} required={!!values.path} />
					</>
				)}
				<Settings names="expire enable" />
			</Part>
		</>
	);
}

const directory = ["server1 server2 port mode verify capath", "filter group_dn group_filter"];

/** For each type of realm, the fields of its server and those of its users. */
const realmTypes: Record<string, [string, string]> = {
	ldap: [`${directory[0]} bind_dn password`, `base_dn user_attr ${directory[1]}`],
	ad: [`domain ${directory[0]} bind_dn password`, `base_dn case-sensitive ${directory[1]}`],
	openid: ["issuer-url client-id client-key scopes", "username-claim groups-claim autocreate groups-autocreate"],
};

export function RealmFields({ values, before }: Editor) {
	const [server, users] = realmTypes[values.type ?? ""] ?? [];
	return (
		<>
			<Part>
				{!before.type && <Setting name="realm" label={t("name")} help={t("realmNameHelp")} rule={{ format: undefined }} />}
				{!before.type && <Setting name="type" help="" choices={named("realm.type", Object.keys(realmTypes).join(" "))} />}
				<Settings names="comment default" />
			</Part>
			{server && users && (
				<>
					<Part title="server">
						<Settings names={server} />
					</Part>
					<Part title="users">
						<Settings names={users} />
					</Part>
				</>
			)}
		</>
	);
}
