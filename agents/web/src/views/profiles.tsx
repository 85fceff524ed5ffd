// Profiles: settings that many guests share.

import { Register } from "../parts/register";

const common = { noun: "guestProfile", removal: "sureRemoveProfile", file: "virtual-guest/profiles.cfg", id: "id", none: "noProfiles" } as const;

// A profile's file has sections of two types with the same names, which a draft cannot tell apart.
const edit = { collect: undefined };

export const Profiles = () => (
	<>
		<Register
			{...common}
			name="vmProfiles"
			at="/etcpve/profiles/vm"
			columns={["id", "cores", "memory", "cpu"]}
			fields={["id", "cores", "memory", "ostype", "onboot"]}
			edit={edit}
		/>
		<Register
			{...common}
			name="containerProfiles"
			at="/etcpve/profiles/ct"
			columns={["id", "cores", "memory", "swap"]}
			fields={["id", "cores", "memory", "swap", "onboot"]}
			edit={edit}
		/>
	</>
);
