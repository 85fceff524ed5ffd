package wiring

import (
	"path/filepath"
	"runtime"
	"testing"

	browser "github.com/chromedp/chromedp"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/registry"
)

// TestTheCatalogueInTheBrowser creates guests from the names of a cloud image and a template that a
// mirror on the node has. With TOUR=DIR, it saves pictures.
func TestTheCatalogueInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-img", "qemu-io", "xz", "busybox", "lxc-start", "docker-registry")
	programs.Install(v, v.dir, "pvecontainer")
	v.run("chmod", "755", v.dir, filepath.Dir(v.dir)) // a container's root looks up its own files
	v.run("../../contrib/guest/make-template", v.dir+"/mirror/box.tar.gz")
	v.visitLab(1)
	v.write("storage.cfg", "dir: local\n\tpath "+v.dir+"/shared\n\tcontent images,rootdir,iso,vztmpl,import\n")
	v.onNode(1, `set -e; cd `+v.dir+`/mirror; qemu-img create -q -f qcow2 cloud.img 4M; qemu-io -c 'write -P 7 0 4k' cloud.img; xz cloud.img
		printf 'Package: box-1-standard\nVersion: 1.0\nType: lxc\nOS: alpine\nSection: system\nArchitecture: `+runtime.GOARCH+`\nLocation: box.tar.gz\nsha512sum: %s\nDescription: A small system\n' \
			$(sha512sum <box.tar.gz | cut -d' ' -f1) >aplinfo.dat
		printf 'image: %s\n\tcomment A small image\n\turl http://127.0.0.1:8080/cloud.img.xz\n\tchecksum sha256:%s\n\n' \
			cloud/1 $(sha256sum <cloud.img.xz | cut -d' ' -f1) damaged/1 $(sha256sum </dev/null | cut -d' ' -f1) >/etc/pve/cloud-images.cfg
		ip link set lo up; busybox httpd -f -p 127.0.0.1:8080 >/dev/null 2>&1 & echo $! >/run/etcpve/httpd.pid`)
	defer v.onNode(1, "kill $(cat /run/etcpve/httpd.pid)")
	v.prints(1, "busybox wget -qO- http://127.0.0.1:8080/aplinfo.dat", "Package")
	v.enterAsRoot()
	v.part("VM", (*visitor).createsVMFromAName)
	v.part("container", (*visitor).createsContainerFromAName)
	v.part("storage", (*visitor).downloadsFromTheCatalogue)
	v.part("from a URL", (*visitor).downloadsWithinTheForms)
	v.part("OCI image", (*visitor).pullsAnImageWithinTheForm)
	v.part("files", (*visitor).writesNamesIntoFiles)
}

func (v *visitor) hasCloudImage(vmid string) {
	v.Helper()
	v.saved("nodes/n1/qemu-server/"+vmid+".conf", "vm-"+vmid+"-disk-0")
	v.onNode(1, "qemu-io -r -f $(qemu-img info "+v.dir+"/shared/images/"+vmid+"/vm-*-disk-0.* | sed -n 's/^file format: //p') -c 'read -P 7 0 4k' "+
		v.dir+"/shared/images/"+vmid+"/vm-*-disk-0.*")
}

func (v *visitor) hasTemplate(vmid, hostname string) {
	v.Helper()
	v.saved("nodes/n1/lxc/"+vmid+".conf", "subvol-"+vmid+"-disk-0")
	v.prints(1, "cd "+v.dir+"/shared/images/"+vmid+"/subvol-* && test -e bin/busybox && cat etc/hostname", "^"+hostname+"\n")
}

func (v *visitor) createsVMFromAName() {
	v.does("#/node/n1", "More", "Create VM", "source=image", "image=cloud/1", "scsi0:size=0.25")
	v.savesPictures("create-from-a-cloud-image")
	v.does("Create", ".")
	v.hasCloudImage("100")
	v.saved("nodes/n1/qemu-server/100.conf", "size=256M")
}

func (v *visitor) createsContainerFromAName() {
	v.does("#/node/n1", "More", "Create container", "?None on this node yet")
	v.savesPictures("create-without-templates")
	v.does("Template: Download", "Add a source of templates", "?templates that Proxmox publishes")
	v.savesPictures("template-source")
	v.does("location="+v.dir+"/typo", "signers=", "Add", "?typo was not added")
	if sources := v.read("aplinfo.cfg"); sources != "" {
		v.Errorf("got the sources %q before one was added", sources)
	}
	v.does("location="+v.dir+"/mirror", "signers=", "Add", "ostemplate=box/1", "vmid=101", "hostname=web", "rootfs:size=0.05", "Create", ".")
	v.saved("nodes/n1/lxc/101.conf", "vm-101-disk-0")
	v.prints(1, "debugfs -R 'cat /etc/hostname' "+v.dir+"/shared/images/101/vm-101-disk-0.raw", "(?m)^web$")
}

func (v *visitor) downloadsFromTheCatalogue() {
	v.does("#/storage/n1/local", "Download", "Cloud images", "?debian/13")
	v.savesPictures("cloud-images")
	v.does("cloud/1: Download", ".", "?import/cloud-1-")
	v.does("Download", "Container templates", "?A small system")
	v.savesPictures("templates")
	v.write("aplinfo.cfg", v.read("aplinfo.cfg")+"/gone\n")
	v.does("Sources of templates", "/gone: Remove", "?are no longer offered")
	v.script(`[...document.querySelectorAll("dialog")].at(-1).querySelector("[type=submit]").click()`)
	v.does("!/gone")
	v.script(`document.querySelector('dialog[aria-label="Sources of templates"]').close()`)
	v.does("*.tar.gz: Download", ".", "?vztmpl/box")

	v.run("truncate", "-s", "1M", v.dir+"/own.iso")
	v.does("#/node/n1", "More", "Create VM", "?Upload")
	v.do(browser.SetUploadFiles(browser.CSS("dialog input[type=file]"), []string{v.dir + "/own.iso"}))
	v.until(`all("[name='ide2.file']")[0].value === "local:iso/own.iso"`)
	v.press("Cancel")
}

func (v *visitor) downloadsWithinTheForms() {
	v.does("#/node/n1", "More", "Create container", "vmid=110", "hostname=fetched", "rootfs:size=0.05", "Template: Download", "From a URL")
	v.does("url=http://127.0.0.1:8080/box.tar.gz", "filename=fetched.tar.gz", "Download")
	v.until(`all("[name=ostemplate]")[0]?.value === "local:vztmpl/fetched.tar.gz"`)
	v.does("Create", ".")
	v.prints(1, "debugfs -R 'cat /etc/hostname' "+v.dir+"/shared/images/110/vm-110-disk-0.raw", "(?m)^fetched$")

	v.does("#/node/n1", "More", "Create VM", "vmid=111", "source=image", "Disk image: Download", "From a URL", "url=http://127.0.0.1:8080/cloud.img.xz", "Download")
	v.does("scsi0:size=0.25")
	v.until(`all("[name=image]")[0]?.value === "local:import/cloud.qcow2"`)
	v.does("Create", ".")
	v.hasCloudImage("111")
}

// pullsAnImageWithinTheForm also runs commands in the container that it makes of the image.
func (v *visitor) pullsAnImageWithinTheForm() {
	images := registry.Start(v)
	images.Push(registry.Busybox(v, oci.ImageConfig{Cmd: []string{"sh", "-c", `printf "\033[1mversion %s\033[0m\n" $(cat /version); exec sleep inf`}, Env: []string{"PATH=/bin"}}, map[string]string{"version": "seven"}), "app:7")
	v.onNode(1, "setsid "+registry.Script(v, "serve")+" 5000 "+images.Dir+" >/dev/null 2>&1 & echo $! >/run/etcpve/registry.pid")
	defer v.onNode(1, "kill $(cat /run/etcpve/registry.pid)")
	v.prints(1, "busybox wget -qO- http://127.0.0.1:5000/v2/", "{}")
	v.does("#/node/n1", "More", "Create container", "vmid=112", "rootfs:size=0.05", "Template: Download", "OCI image", "reference=127.0.0.1:5000/app:7", "Download")
	v.until(`all("[name=ostemplate]")[0]?.value.includes("app")`)
	v.does("start=1", "Create", ".", "#/guest/112/inGuest", "?switched off for this container", "Edit", "agent=1", "Save", ".")
	v.does("line=cat /version; exit 3", "Run", "?seven", "?[exit status 3]")
	v.does("Write a file", "file=/note", "content=two\nlines\n", "Write a file", ".", "Read a file", "file=/note", "Read a file", "?two\nlines", "Close")
	v.savesPictures("in-the-container")
	v.does("Stop", "Stop", ".", "Summary", "?Output of the program")
	v.until(`all(".log")[0].textContent.startsWith("version seven\n")`)
	v.savesPictures("output-of-a-container")
}

// writesNamesIntoFiles has the agents create guests from files alone, and saves those files again.
func (v *visitor) writesNamesIntoFiles() {
	const vm, container = "memory: 32\nscsi0: local:0,import-from=cloud/1\n", "ostemplate: box/1\nrootfs: local:0\nhostname: db\n"
	v.write("nodes/n1/qemu-server/200.conf", vm)
	v.write("nodes/n1/lxc/201.conf", container)
	v.hasCloudImage("200")
	v.hasTemplate("201", "db")

	v.write("nodes/n1/qemu-server/202.conf", "scsi0: local:0,import-from=damaged/1\n")
	v.write("nodes/n1/lxc/203.conf", "ostemplate: box/2\nrootfs: local:0\n")
	v.prints(1, "cat /etc/pve/.status/nodes/n1/qemu-server/202.conf", "(?s)state: failed.*checksum mismatch")
	v.prints(1, "cat /etc/pve/.status/nodes/n1/lxc/203.conf", "(?s)state: failed.*no such template: box/2")

	v.onNode(1, "rm "+v.dir+"/mirror/*") // so nothing can be downloaded again
	v.write("nodes/n1/qemu-server/200.conf", vm)
	v.write("nodes/n1/lxc/201.conf", container)
	v.hasCloudImage("200")
	v.hasTemplate("201", "db")
}
