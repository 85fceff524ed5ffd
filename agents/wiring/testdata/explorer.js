// The part of the tests that runs in the page: it finds buttons and fields without knowing their names.
window.explorer = new (class {
	/** While it is set, no request that changes something leaves the page. */
	readOnly = true;
	requests = 0;

	constructor() {
		const send = window.fetch;
		window.open = () => null;
		window.fetch = async (url, how = {}) => {
			const body = String(how.body ?? "");
			const isHarmless = (how.method ?? "GET") === "GET" || body.includes("dry-run=1") || (/(vnc|term)proxy$/.test(url) && !body.includes("cmd="));
			if (this.readOnly && !isHarmless) return Response.json({ message: "not sent by the test" }, { status: 500 });
			this.requests++;
			try {
				const answer = await send(url, how);
				return new Response(await answer.arrayBuffer(), answer);
			} finally {
				this.requests--;
			}
		};
	}

	get dialogs() {
		return [...document.querySelectorAll("dialog")];
	}

	/** Waits until the page has drawn three frames without an open request. */
	async idle() {
		for (let quiet = 0; quiet < 3; quiet = this.requests ? 0 : quiet + 1) await new Promise((then) => requestAnimationFrame(() => setTimeout(then)));
	}

	/** Closes all notes, and all dialogs but the lowest ones. */
	async closeAbove(depth) {
		for (const dialog of this.dialogs.slice(depth).reverse()) dialog.dispatchEvent(new Event("close"));
		for (const button of document.querySelectorAll(".note > button:last-child")) button.click();
	}

	async go(route) {
		await this.closeAbove(0);
		// By way of an object that does not exist, so that the view reads its data again.
		for (const hash of ["#/guest/0", route]) {
			await new Promise((then) => {
				onhashchange = () => setTimeout(then);
				location.hash = hash;
			});
		}
		await this.idle();
	}

	buttons() {
		const all = this.dialogs.at(-1)?.querySelectorAll(":is(.stack, [role=menu]) button") ?? document.querySelectorAll("#content button");
		return new Map([...all].filter((b) => !b.disabled && !b.closest("th") && b.checkVisibility()).map((b) => [b.ariaLabel ?? b.textContent.trim(), b]));
	}

	async press(name) {
		const button = this.buttons().get(name);
		button?.click();
		await this.idle();
		return !!button;
	}

	/** Describes what is on top. */
	look() {
		const dialog = this.dialogs.at(-1);
		const form = dialog?.querySelector("form");
		const names = [...(form?.elements ?? [])].map((field) => field.name.replace(/\d+/g, "")).filter(Boolean);
		const verb = form?.querySelector("[type=submit]").textContent ?? "";
		const buttons = [...this.buttons()];
		return {
			Route: location.hash,
			Depth: this.dialogs.length,
			IsMenu: !!dialog?.matches(".popup"),
			IsEdit: verb === "Save" && !!form.querySelector(".command") && !form.querySelector("[name=password-again]"),
			Shape: form ? `${verb} ${names} ${form.querySelector("p")?.textContent.replace(/\S*[\d@/]\S*/g, "").slice(-25)}` : "",
			Buttons: buttons.filter(([, b]) => !b.closest(".heading")).map(([name]) => name),
			Heading: buttons.filter(([, b]) => b.closest(".heading")).map(([name]) => name),
			Links: [...document.querySelectorAll(".tabs a, .sections a")].map((a) => a.hash),
			Empty: [...(dialog ?? document).querySelectorAll(".register:has(> .nothing) > header [aria-label$=': Add']")].map((b) => b.ariaLabel),
		};
	}

	/** Lists what sticks out of the window or of the dialog on top. */
	overflow() {
		const box = this.dialogs.at(-1) ?? document.querySelector(".view");
		return [document.documentElement, box].filter((e) => e.scrollWidth > e.clientWidth).map((e) => `${e.localName} is ${e.scrollWidth} pixels wide`);
	}

	fields() {
		const all = [...this.dialogs.at(-1).querySelectorAll("form :is(input, select, textarea)[name]:enabled")];
		return all.filter((field) => field.checkVisibility() && !/^(password|radio)$/.test(field.type) && !/:(unit|mode)$/.test(field.name));
	}

	/** What the form shows, by the name of each field. */
	shown() {
		const textOf = (field) => (field.type === "checkbox" ? String(field.checked) : field.value);
		return Object.fromEntries(this.fields().map((field) => [field.name, textOf(field)]).reverse());
	}

	/** Values that a field may take in place of the one that it has. Empty text fields come last, as their syntax is unknown. */
	alternatives() {
		const valuesOf = ({ type, value, checked, options, placeholder, min, max }) => {
			if (type === "checkbox") return [String(!checked)];
			if (options) return [...options].map((o) => o.value).filter((one) => one.trim() && one !== value).slice(0, 3);
			const number = Number(value || placeholder || min || 0);
			if (type === "number") return [String(max && number >= Number(max) ? number - 1 : number + 1)];
			if (type === "date") return ["2040-01-01"];
			if (type === "color") return ["#008000"];
			const counted = value.replace(/\d(?=\D*$)/, (digit) => (Number(digit) % 8) + 1);
			return [...new Set(value ? [counted, `${value}x`] : [])].filter((one) => one !== value);
		};
		const guesses = ["probe", "10.9.0.1", "probe@example.org", "probe.example.org", "/dev/ttyS0", "Europe/Vienna", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f probe"];
		const isText = (field) => /^text/.test(field.type);
		return [
			...this.fields().flatMap((field) => valuesOf(field).map((Value) => ({ Name: field.name, Value }))),
			...guesses.flatMap((Value) => this.fields().filter(isText).map((field) => ({ Name: field.name, Value }))),
		];
	}

	mayBeEmpty(name) {
		const field = this.fields().find((one) => one.name === name);
		if (field.required || /^(checkbox|color)$/.test(field.type)) return false;
		return !field.options || [...field.options].some((o) => o.value === "");
	}

	async fill(name, value) {
		const field = this.fields().find((one) => one.name === name);
		if (field.type === "checkbox") field.click();
		else {
			field.value = value;
			for (const type of ["input", "change"]) field.dispatchEvent(new Event(type, { bubbles: true }));
		}
		await this.idle();
	}

	/** Sends the form on top, and returns why it has stayed open. */
	async save() {
		const dialog = this.dialogs.at(-1);
		const invalid = dialog.querySelector(":is(input, select, textarea):invalid");
		if (invalid) return `${invalid.name}: ${invalid.validationMessage}`;
		this.readOnly = false;
		dialog.querySelector("form").requestSubmit();
		do await this.idle();
		while ((dialog.isConnected && dialog.querySelector("[type=submit]").disabled) || document.querySelector(".note:not(.good, .bad)"));
		this.readOnly = true;
		const reasons = dialog.isConnected ? dialog.querySelectorAll(".failure, .wrong > small") : document.querySelectorAll(".note.bad");
		return [...reasons].map((reason) => reason.textContent).join(" ");
	}
})();
