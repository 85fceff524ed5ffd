// The actions that create guests. Their forms are fetched when they are needed.

import type { Offers } from "./parts/actions";
import { may } from "./rights";
import { snapshot } from "./store";
import { t } from "./texts";

export const create = async (kind: "qemu" | "lxc", node?: string) => (await import("./views/create")).create(kind, node);

/** The paths on which the user can create a guest: pools, and VMIDs that are free. Undefined stands for all. */
export const freePaths = () => snapshot().allocates?.filter((path) => !snapshot().resources?.some((r) => `/vms/${r.vmid}` === path));

export const creations = (node?: string): Offers =>
	may("VM.Allocate") && freePaths()?.length !== 0
		? [
				{ name: t("createVM"), icon: "qemu", act: () => create("qemu", node) },
				{ name: t("createCT"), icon: "lxc", act: () => create("lxc", node) },
			]
		: [];
