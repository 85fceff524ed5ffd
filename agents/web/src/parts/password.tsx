// A new password, which is typed twice.

import { t } from "../texts";
import { Setting, type Typed, useEditor } from "./form";

export function NewPassword({ label, help }: { label?: string; help?: string }) {
	const { values } = useEditor();
	return (
		<>
			<Setting name="password" label={label} help={help ?? ""} />
			<Setting name="password-again" label={t("repeatPassword")} rule={{}} required={!!values.password} />
		</>
	);
}

/** The check of a form with a NewPassword. */
export const checkPassword = (values: Typed) => ({ "password-again": (values.password ?? "") !== (values["password-again"] ?? "") && t("passwordsDiffer") });
