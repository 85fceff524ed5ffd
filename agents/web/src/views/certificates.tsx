// Certificates: the ACME accounts and plugins of the cluster, and the certificates and domains of a node.

import { useState } from "preact/hooks";
import { ask, at, fill, type Result } from "../api";
import { freeKey } from "../drives";
import { Buttons } from "../parts/actions";
import { base64, textOf } from "../parts/codec";
import { Failure, showPanel, useAttempt } from "../parts/dialog";
import { Field, isOn } from "../parts/field";
import { openForm, type Typed } from "../parts/form";
import { useLoad } from "../parts/load";
import { Output } from "../parts/log";
import { Register, type Row, RowFacts, Sheet } from "../parts/register";
import { sure } from "../parts/task";
import { may } from "../rights";
import type { Resource } from "../store";
import { labelOf, t } from "../texts";

/** The terms of an authority. They are fetched on request, as that is the first contact with it. */
function Terms({ values, set }: { values: Typed; set: (change: Typed) => void }) {
	const [url, setURL] = useState<string>();
	const { busy, failure, attempt } = useAttempt();
	const read = async () =>
		setURL((await ask<Result<"/cluster/acme/meta">>("GET", "/cluster/acme/meta", { directory: values.directory || undefined })).termsOfService ?? "");
	if (url === undefined)
		return (
			<div class="bar">
				<Buttons of={[{ name: t("showTerms"), off: busy, act: () => attempt(read) }]} />
				<Failure of={failure} />
			</div>
		);
	if (url === "") return <p>{t("noTerms")}</p>;
	return (
		<>
			<a class="text" href={/^https?:/.test(url) ? url : undefined} target="_blank" rel="noreferrer">
				{url}
			</a>
			<Field
				name="accept"
				label={t("acceptTerms")}
				rule={{ type: "boolean" }}
				value={values.tos_url === url ? "1" : "0"}
				set={(on) => set({ tos_url: isOn(on) ? url : "" })}
			/>
		</>
	);
}

async function showAccount(row: Row) {
	const { account, directory, location, tos } = await ask<Row & { account?: Row }>("GET", fill("/cluster/acme/account/{name}", row));
	showPanel(textOf(row.name), <RowFacts of={{ contact: account?.contact, status: account?.status, directory, url: location, tos_url: tos }} />);
}

export const ACME = () => (
	<>
		<Register
			name="accounts"
			noun="acmeAccount"
			removal="sureRemoveAccount"
			at="/cluster/acme/account"
			id="name"
			columns={["name"]}
			fields={["name", "contact", "directory"]}
			add={{ extra: (values, set) => <Terms key={values.directory} values={values} set={set} /> }}
			actions={(row) => [{ name: t("details"), act: () => showAccount(row) }]}
		/>
		<Register
			name="challengePlugins"
			noun="challengePlugin"
			at="/cluster/acme/plugins"
			id="id"
			rows={(all: Row[]) => all.map((p) => ({ ...p, id: p.plugin }))}
			columns={["id", "type", "api", "validation-delay"]}
			fields={["id", "api", "validation-delay", "data"]}
			form={{
				labels: { data: t("credentials") },
				rules: { data: { description: t("credentialsHelp") } },
				prepare: (values) => ({ ...values, data: values.data && base64.write(textOf(values.data)) }),
			}}
			add={{ begin: { type: "dns" } }}
			readOnly={(p) => p.id === "standalone"}
		/>
	</>
);

export function Certificates({ of: n }: { of: Resource }) {
	const base = "/nodes/{node}/certificates";
	const changes = may("Sys.Modify", n);
	const config = useLoad<Row>(at`/nodes/${n.node}/config`).data ?? {};
	const domains = [...Object.keys(config).filter((key) => key.startsWith("acmedomain")), freeKey(config, "acmedomain")];
	const upload = () =>
		openForm({
			title: `${n.node}: ${t("upload")}`,
			method: `POST ${base}/custom`,
			of: n,
			fields: ["certificates", "key"],
			fixed: { force: 1, restart: 1 },
			verb: t("upload"),
		});
	const remove = () =>
		sure({
			to: `${n.node}: pveproxy-ssl.pem`,
			name: t("remove"),
			text: t("sureRemoveCertificate", n.node),
			call: ["DELETE", fill(`${base}/custom`, n), { restart: 1 }],
		});
	const revoke = () =>
		sure({
			to: `${n.node}: pveproxy-ssl.pem`,
			name: t("revoke"),
			text: t("sureRevokeCertificate", n.node),
			proof: n.node,
			call: ["DELETE", fill(`${base}/acme/certificate`, n)],
		});
	const hasDomains = domains.length > 1 || !!config.acme;
	const order = () =>
		sure({
			to: n.node,
			name: t("orderCertificate"),
			text: t("sureOrder", n.node),
			mild: true,
			call: ["POST", fill(`${base}/acme/certificate`, n), { force: 1 }],
		});
	return (
		<>
			<Register
				name="certificates"
				at={`${base}/info`}
				of={n}
				id="filename"
				columns={["filename", "notafter", "san"]}
				buttons={[changes && { name: t("upload"), act: upload }]}
				actions={({ pem, ...c }) => [
					{
						name: t("details"),
						act: () =>
							showPanel(
								textOf(c.filename),
								<>
									<RowFacts of={c} />
									<Output text={textOf(pem)} />
								</>,
							),
					},
					changes && c.filename === "pveproxy-ssl.pem" && { name: t("remove"), act: remove },
					changes && c.filename === "pveproxy-ssl.pem" && hasDomains && { name: t("revoke"), act: revoke },
				]}
			/>
			<Sheet
				name="acme"
				at="/nodes/{node}/config"
				of={n}
				needs="Sys.Modify"
				fields={["acme", ...domains]}
				form={{ brief: true, labels: Object.fromEntries(domains.map((key, i) => [key, `${labelOf("domain")} ${i + 1}`])) }}
				buttons={[changes && { name: t("orderCertificate"), off: !hasDomains, act: order }]}
			/>
		</>
	);
}
