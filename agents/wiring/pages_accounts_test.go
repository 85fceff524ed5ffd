package wiring

import (
	"strings"
	"testing"

	"etcpve/fixtures/long"
)

// TestAccountsInTheBrowser checks what the page tells of users, tokens and realms: to an administrator who is not root,
// and to the user of one guest.
func TestAccountsInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "qemu-img")
	v.visitLab(1)
	v.onNode(1, "pveagent qm create 100 --name shop --memory 32 --scsi0 local:0.001")
	v.enter(visitorName)
	v.part("realm", (*visitor).testsARealm)
	v.part("lock", (*visitor).unlocksAFactor)
	v.part("undo", (*visitor).knowsWhatAnUndoLacks)
	v.part("grant", (*visitor).grantsTheTemplatesStorage)
	v.part("problem", (*visitor).namesAFailedJob)
	v.part("pool user", (*visitor).servesAPoolUser)
}

// testsARealm has a directory whose server is down.
func (v *visitor) testsARealm() {
	v.write("domains.cfg", "ldap: corp\n\tuser_attr uid\n\tserver1 127.0.0.1\n\tbase_dn dc=example\n")
	v.does("#/permissions/realms")
	v.acts("corp", "Test")
	v.does("?connection refused", "Close", "corp: Synchronize", "?Scope *")
	v.until(`all("[name=scope]")[0].value === "both"`)
	v.does("Cancel", "Realm sync jobs: Add", "?Scope *", "?Realm *", "id=staff", "comment=Staff list", "realm=corp", "schedule=2099-01-01", "scope=users", "Add", ".")
	v.does("staff: Run now", "Run now", ".", "?no response from 127.0.0.1:389")
	v.savesPictures("realms")
}

// namesAFailedJob finds the job of testsARealm among the problems.
func (v *visitor) namesAFailedJob() {
	v.does("#/alerts", "?The last run of job staff (Staff list) on n1 failed")
}

func (v *visitor) unlocksAFactor() {
	const entry = `{"totp":[{"id":"phone","description":"Phone","created":1,"entry":"otpauth://totp/x?secret=JBSWY3DPEHPK3PXP"}]`
	v.addUser("bea@pve", "/", "PVEAuditor")
	v.addUser("carl@pve", "/", "PVEAuditor")
	v.write("priv/tfa.cfg", `{"users":{"bea@pve":`+entry+`,"totp-locked":true},"carl@pve":`+entry+`}}}`)
	v.does("#/permissions/users", "?second factor locked", "#/permissions/secondFactor", "?carl@pve")
	v.until(`all("td .state.bad").length === 1 && all("[aria-label$=': Unlock']").length === 1`)
	v.savesPictures("locked-factor")
	v.does("bea@pve phone: Unlock", "Unlock", ".", "!locked")
	if text := v.read("priv/tfa.cfg"); strings.Contains(text, `"totp-locked":true`) {
		v.Errorf("the lock stays: %s", text)
	}
}

// undoes opens the undo of the newest change that has a text.
func (v *visitor) undoes(text string) {
	v.Helper()
	v.until(`all(".history li").some((change) => change.innerText.includes(%q) && !change.querySelector("header button").click())`, text)
}

func (v *visitor) knowsWhatAnUndoLacks() {
	v.onNode(1, "pveagent pveum user token add admin@pve old && pveagent pveum user token remove admin@pve old")
	v.does("#/past/changes")
	v.undoes("-token:admin@pve!old")
	v.isWarned("the token admin@pve!old comes back without its secret")
	v.savesPictures("undo-token")
	v.press("Cancel")
	v.onNode(1, "pveagent qm set 100 --scsi1 local:0.001 && pveagent qm set 100 --delete scsi1 && pveagent qm set 100 --delete unused0")
	v.undoes("-unused0")
	v.until(`all(".failure, .alert").some((p) => p.textContent.includes("vm-100-disk-1"))`)
	v.savesPictures("undo-disk")
	v.does("!in this state already", "Cancel")
	v.onNode(1, "pveagent qm set 100 --cipassword first && pveagent qm set 100 --cipassword second")
	v.undoes("Only a hidden value differs")
	v.until(`all("dialog .quiet").some((p) => p.textContent.includes("Only a hidden value differs"))`)
	v.does("Cancel", "#/permissions/users")
	v.acts(visitorName, "Remove")
	v.does("?You are logged in as "+visitorName, "Cancel")
}

func (v *visitor) grantsTheTemplatesStorage() {
	v.onNode(1, `pveagent pvesm add dir molds --path /run/etcpve/molds --content images && pveagent pveum pool add golden && pveagent pveum user add dora@pve &&
		pveagent qm create 900 --name mold --pool golden --scsi0 molds:0.001,format=qcow2 && pveagent qm template 900`)
	v.does("#/pools", "Pools: Give a user a pool", "who=dora@pve", "poolid=ops", "templates=golden")
	v.until(`all("[name='storages:molds']")[0].checked`)
	v.does("storages:molds=0", "?The templates are on molds.")
	v.savesPictures("grant")
	v.does("storages:molds=1", "!The templates are on", "Give", ".")
	v.saved("user.cfg", "/storage/molds:dora@pve:PVEDatastoreUser")
	v.onNode(1, "pveagent qm destroy 900 && pveagent pvesm remove molds") // or it would hide the history of storage.cfg from other users
}

// servesAPoolUser has her mistype her password, give a token its rights, read why a backup fails, and log out.
func (v *visitor) servesAPoolUser() {
	v.addUser("ann@pve", "/vms/100", "PVEVMAdmin")
	v.onNode(1, `pveagent pveum acl modify /storage/local --users ann@pve --roles PVEDatastoreUser && pveagent vzdump 100 --storage local &&
		pveagent pvesm set local --prune-backups keep-last=1 && truncate -s 1M `+v.dir+`/shared/template/iso/setup.iso`)
	v.onNode(1, "pveagent pveum pool add team && pveagent pveum acl modify /pool/team --users ann@pve --roles PVEVMAdmin && pveagent qm create 101 --name hers --pool team")
	v.logOut(visitorName)
	if v.read("priv/logouts") == "" {
		v.Error("the node has not recorded the logout")
	}
	v.enter("ann@pve")
	v.does("#/account", "Second factor: + Recovery key", "password=mistyped", "Save", "?The password is wrong.", "!session has ended")
	v.savesPictures("wrong-password")
	v.does("password="+visitorPassword, "Save", "?Copy", "Close", "?Unused keys: 10", "API tokens: Add", "tokenid=whole", "Add", "?Copy", "Close", "?whole", "!no permissions yet")
	v.saved("user.cfg", "token:ann@pve!whole:0:0:")
	v.does("API tokens: Add", "tokenid=script", "privsep=1", "Add", "?Copy", "Close", "?no permissions yet")
	v.savesPictures("account")
	v.acts("script", "Permissions")
	v.does("Permissions: Add", "path=/vms/100", "roles=PVEVMUser", "Add", "!Add permission", "Close", "!no permissions yet")
	v.saved("user.cfg", "/vms/100:ann@pve!script:PVEVMUser")
	v.does("Recovery key: Remove", "password="+visitorPassword, "Remove", ".", "!Unused keys")
	v.until(`!performance.getEntriesByType("resource").some((request) => request.name.includes(%q))`, visitorPassword)
	v.does("#/storage/n1/local/content", "?setup.iso")
	v.until(`!all("[aria-label*='setup.iso: Remove']").length`)
	v.does("#/past/changes", "?prune-backups keep-last=1", "?name: hers")
	v.until(`all(".history li").filter((change) => /prune-backups|name: hers/.test(change.innerText)).every((change) => !change.querySelector("header button"))`)
	v.savesPictures("history-of-a-user")
	v.undoes("name: shop") // it is in no pool, so its removal changes only her own files
	v.does("?What would happen?", "!Permission check failed", "Cancel")
	v.does("#/guest/100/backups", "Backups: Back up now", "Back up now", "?Backup of VM 100 failed - the storage's limit of backups for each guest is 1.", "!job errors")
	v.returnsToFailedForm()
	v.savesPictures("failed-backup")
	v.press("Cancel")
	v.onNode(1, "rm /etc/pve/nodes/n1/tasks/*:vzdump:100:ann@pve:") // as the agent does after 15 minutes
	v.does("#/tasks", "?These are the last tasks", "?Nothing here yet", "Only failed")
	v.until(`all("#content td .state.bad").length && !all("#content td .state.good").length`)
	v.savesPictures("failed-tasks")
}
