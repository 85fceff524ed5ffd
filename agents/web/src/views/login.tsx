// The way in: by name and password, or by the provider of a realm, and then by a second
// factor if the user has one.

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ask, type Item, Refusal, type Session, session } from "../api";
import { Options } from "../parts/choices";
import { Failure, useAttempt } from "../parts/dialog";
import { Icon } from "../parts/icon";
import { Markdown } from "../parts/markdown";
import { put, snapshot } from "../store";
import { language, languages, speak, type Text, t } from "../texts";
import { answer, type Question } from "../webauthn";

type Realm = Item<"/access/domains"> & { realm: string };

/** Where the user wanted to go, while a provider has them. */
const wanted = "wanted";

/** Where the page keeps why the node could not end the last session, for the login after it. */
export const logoutFailure = "logoutFailure";

/** Lets a user in. What another user has left in the page goes. */
function admit(user: Session) {
	sessionStorage.removeItem(logoutFailure);
	const before = snapshot().session;
	if (before && before.username !== user.username) location.reload();
	else put({ session: user, expired: false, actions: snapshot().actions + 1 });
}

/** The login above a page whose session has ended. The page and all that was typed into it stay. */
export function LoginAgain() {
	const own = useRef<HTMLDialogElement>(null);
	const open = () => own.current?.showModal();
	useLayoutEffect(open, []);
	return (
		<dialog ref={own} class="login" aria-label={t("login")} onClose={open}>
			<Login />
		</dialog>
	);
}

export const Brand = () => (
	<>
		<Icon name="lxc" />
		etcpve
	</>
);

export const LanguageField = () => (
	<label class="field">
		{t("language")}
		<select name="language" value={language} onChange={(e) => speak(e.currentTarget.value)}>
			<Options of={Object.entries(languages).map(([value, text]) => ({ value, text }))} />
		</select>
	</label>
);

export function Login() {
	const [, known = "", knownRealm] = /(.*)@(.*)/.exec(snapshot().session?.username ?? "") ?? [];
	const [realms, setRealms] = useState<Realm[]>([]);
	const [realm, setRealm] = useState(knownRealm ?? localStorage.getItem("realm") ?? "");
	const [name, setName] = useState(known);
	const [password, setPassword] = useState("");
	const [half, setHalf] = useState<Session>();
	const [returns] = useState(() => /[?&](state|error)=/.test(location.search));
	const [consent, setConsent] = useState("");
	const { busy, failure, attempt } = useAttempt();
	const loading = useAttempt();
	const unended = sessionStorage.getItem(logoutFailure);
	const load = () =>
		loading.attempt(async () => {
			const hasConsented = returns || known; // earlier in this visit
			const [all, text] = await Promise.all([ask<Realm[]>("GET", "/access/domains"), hasConsented ? "" : session.consent()]);
			setRealms(all);
			if (!all.some((r) => r.realm === realm)) setRealm(all.find((r) => r.default)?.realm ?? "pam");
			setConsent(text);
		});
	useEffect(() => {
		void load();
		if (returns) void attempt(arrive);
	}, []);
	const away = realms.find((r) => r.realm === realm)?.type === "openid";
	// A whole user ID, such as ann@pve, selects its realm.
	const selectRealmOf = (id: string) => setRealm(realms.find((r) => id.endsWith(`@${r.realm}`))?.realm ?? realm);
	const enter = async () => {
		if (realm) localStorage.setItem("realm", realm);
		if (away) return known ? loginAside(realm) : leave(realm);
		const s = await session.begin({ username: name.endsWith(`@${realm}`) ? name.slice(0, -realm.length - 1) : name, password, realm: realm || undefined });
		if (s.NeedTFA) setHalf(s);
		else admit(s);
	};
	if (consent) return <Consent text={consent} accept={() => setConsent("")} />;
	if (half) return <SecondFactor half={half} back={() => setHalf(undefined)} />;
	return (
		<form
			class="card"
			onSubmit={(e) => {
				e.preventDefault();
				void attempt(enter);
			}}
		>
			<h1 class="brand">
				<Brand />
			</h1>
			{known && <p class="alert warn">{t("sessionEnded")}</p>}
			{unended && <p class="alert warn">{t("logoutIncomplete", unended)}</p>}
			{!away && (
				<>
					<label class="field">
						{t("username")}
						<input
							name="username"
							autocomplete="username"
							autofocus
							required
							value={name}
							onInput={(e) => setName(e.currentTarget.value)}
							onChange={(e) => selectRealmOf(e.currentTarget.value)}
						/>
					</label>
					<label class="field">
						{t("password")}
						<input
							name="password"
							type="password"
							autocomplete="current-password"
							required
							value={password}
							onInput={(e) => setPassword(e.currentTarget.value)}
						/>
					</label>
				</>
			)}
			<label class="field">
				{t("realm")}
				<select name="realm" value={realm} onChange={(e) => setRealm(e.currentTarget.value)}>
					{realms.map((r) => (
						<option key={r.realm} value={r.realm}>
							{r.comment || r.realm}
						</option>
					))}
				</select>
			</label>
			{!known && <LanguageField />}
			<Refused of={failure ?? loading.failure} why={returns && away ? "notLetIn" : "wrong"} />
			{loading.failure && (
				<button type="button" onClick={load}>
					{t("tryAgain")}
				</button>
			)}
			<button type="submit" class="main" disabled={busy}>
				{away ? t("loginBy", realm) : t("login")}
			</button>
		</form>
	);
}

const Consent = ({ text, accept }: { text: string; accept: () => void }) => (
	<section class="card consent">
		<h1 class="brand">
			<Brand />
		</h1>
		<Markdown of={text} />
		<button type="button" class="main" onClick={accept}>
			{t("consentAccept")}
		</button>
	</section>
);

const Refused = ({ of, why }: { of: Parameters<typeof Failure>[0]["of"]; why: Text }) =>
	of?.status === 401 ? (
		<p class="failure" role="alert">
			{t(why)}
		</p>
	) : (
		<Failure of={of} />
	);

/** Goes to the provider of a realm, which sends the user back here. */
async function leave(realm: string) {
	sessionStorage.setItem(wanted, location.hash);
	location.href = await providerURL(realm);
}

/** Logs in at the provider in a window of its own, so that this page stays. The session that begins there is this page's too. */
async function loginAside(realm: string) {
	const aside = window.open(await providerURL(realm), "_blank", "popup");
	if (!aside) throw new Refusal(0, t("allowPopup"));
	aside.opener = null;
	for (const end = Date.now() + 5 * 60_000; Date.now() < end && snapshot().expired;) {
		await new Promise((done) => setTimeout(done, 1000));
		const user = await session.resume().catch(() => undefined);
		if (user) admit(user);
	}
}

const providerURL = (realm: string) => ask<string>("POST", "/access/openid/auth-url", { realm, "redirect-url": location.origin });

/** Comes back from the provider. What the address says is good once, so it does not stay. */
async function arrive() {
	const said = new URLSearchParams(location.search);
	history.replaceState(null, "", `/${sessionStorage.getItem(wanted) ?? ""}`);
	const refused = said.get("error_description") ?? said.get("error");
	if (refused) throw new Refusal(0, refused);
	put({ session: await session.arrive({ code: said.get("code") ?? "", state: said.get("state") ?? "", "redirect-url": location.origin }) });
}

const kinds: Text[] = ["webauthn", "totp", "recovery", "yubico"];

type Challenge = { webauthn?: Question } & Record<string, unknown>;

/** The challenge stands in the ticket that is good for nothing else yet. */
function offered(ticket = ""): Challenge {
	try {
		return JSON.parse(decodeURIComponent(ticket.split(":")[1]?.replace(/^!tfa!/, "") ?? ""));
	} catch {
		return { totp: true, recovery: true, yubico: true };
	}
}

function SecondFactor({ half, back }: { half: Session; back: () => void }) {
	const challenge = offered(half.ticket);
	const some = kinds.filter((k) => challenge[k]);
	const [kind, setKind] = useState(some[0] ?? "totp");
	const [code, setCode] = useState("");
	const { busy, failure, attempt } = useAttempt();
	const byKey = kind === "webauthn";
	// A page gets only one autofocus, which the login has had.
	const codeField = useRef<HTMLInputElement>(null);
	useLayoutEffect(() => codeField.current?.focus(), [kind]);
	const enter = async () => {
		const said = byKey ? await answer(challenge.webauthn) : code.replace(/\s/g, "");
		admit(await session.begin({ username: half.username, "tfa-challenge": half.ticket, password: `${kind}:${said}` }));
	};
	return (
		<form
			class="card"
			onSubmit={(e) => {
				e.preventDefault();
				void attempt(enter);
			}}
		>
			<h1>{t("secondFactor")}</h1>
			<label class="field">
				{t("kind")}
				<select name="kind" value={kind} onChange={(e) => setKind(e.currentTarget.value as Text)}>
					{some.map((k) => (
						<option key={k} value={k}>
							{t(k)}
						</option>
					))}
				</select>
			</label>
			{!byKey && (
				<label class="field">
					{t("code")}
					<input name="code" ref={codeField} autocomplete="one-time-code" required value={code} onInput={(e) => setCode(e.currentTarget.value)} />
				</label>
			)}
			<Refused of={failure} why="wrongCode" />
			<button type="submit" class="main" disabled={busy}>
				{t("login")}
			</button>
			<button type="button" onClick={back}>
				{t("cancel")}
			</button>
		</form>
	);
}
