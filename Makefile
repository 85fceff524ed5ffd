# Every target works from a fresh checkout; "make run", the tests and the checks
# also install the Debian packages they need.

# A pipe fails when any part of it does.
SHELL       := /bin/bash
.SHELLFLAGS := -o pipefail -c

GO      ?= $(or $(shell command -v go),/usr/local/go/bin/go)
PREFIX  ?= /usr/local
GOLDEN  ?= $(abspath ../shared/golden)
SUDO    := $(if $(filter 0,$(shell id -u)),,sudo)
# Tests of the file system and of guests need root: as a user they are built
# here and run through sudo.
ASROOT  := $(if $(SUDO),-exec "sudo -E")
FUZZTIME ?= 10m

TOOLS   := etcpve qm qmrestore pct vzdump pvesh pvenode pveversion pvereport pvesm pvesr pveceph pveam pveum ha-manager pve-ha-simulator pve-firewall pve-network-interface-pinning

# Proxmox VE has these in /usr/sbin, and crontabs name them by that path.
SBIN    := qm qmrestore pct pvesm pveum ha-manager pve-firewall

.PHONY: help run demo go build verdict test system quick long parts check golden emulated bench waits lab man stage writable install uninstall deb archive repo iso fuzz clean

## help: this list
help:
	@sed -n 's/^## \([a-z]*\): /  make \1\t/p' $(firstword $(MAKEFILE_LIST)) | expand -t 19

# Programs, tests and what tests build share what is compiled, in any checkout.
export GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath

# The compiler notes the commit in what it builds, whoever owns the checkout.
export GIT_CONFIG_COUNT = 1
export GIT_CONFIG_KEY_0 = safe.directory
export GIT_CONFIG_VALUE_0 = *

# In a worktree it does not find it.
GIT   := git -c safe.directory='*'
STAMP := $(if $(shell test -f .git && $(GIT) log -1 --format=%h 2>/dev/null),-ldflags "-X 'etcpve/cfs/cli.stamp=$(shell \
	$(GIT) log -1 --format='vcs.revision=%H vcs.time=%cI') vcs.modified=$(if $(shell $(GIT) status --porcelain),true,false)'")

# Without a Go that can build this, that is said before anything is installed.
go:
	@contrib/setup go "$(GO)"

## build: executables into bin/
build: go
	$(GO) run ./agents/web/bundle
	$(GO) build -buildvcs=auto $(STAMP) -o bin/ ./cfs/pmxcfs ./agents/pveagent ./plugins/realm/pam/pvepam ./agents/gitops/pvegit ./agents/ceph/pverados ./contrib/demo/pvedemo
	@if pkg-config --exists lxc 2>/dev/null; then set -x; $(GO) build -buildvcs=auto $(STAMP) -o bin/ ./agents/lxc/pvecontainer; \
	else echo "without containers: pkg-config and lxc-dev are not installed"; fi
	ln -sf pmxcfs bin/pvecm
	for tool in $(TOOLS) ifreload; do ln -sf pveagent bin/$$tool; done

## run: a single node in the foreground, /etc/pve mounted, all agents on
run: go
	contrib/setup run
	$(MAKE) --no-print-directory build
	$(SUDO) env $(foreach v,MOUNT DB NODE GUESTDIR GUESTS,$(if $($(v)),$(v)="$($(v))")) contrib/run

## demo: three nodes with guests in the foreground, apart from this machine; DB=config.db shows that cluster instead
demo: go
	contrib/setup run
	$(MAKE) --no-print-directory build
	$(SUDO) modprobe --quiet --all fuse veth bridge tun tcp_diag loop ext4 || true
	$(SUDO) bin/etcpve demo $(if $(DB),"$(DB)")

# Options of the test targets. Only the command line sets them, not the environment.
PACKAGES :=
TESTS    :=
JOBS     :=
BASE     :=
PARTS    :=
AGAIN    :=
VERDICT   = -go "$(GO)" $(ASROOT) $(if $(JOBS),-jobs $(JOBS))
# Tests take the programs from here instead of building them.
BUILT    := TEST_BIN="$(abspath bin)"
SELECTED  = $(if $(PACKAGES)$(value TESTS),-run '$(value TESTS)' $(PACKAGES))
BEGAN    := $(shell date +%s)

verdict: go
	@$(GO) build -o bin/verdict ./fixtures/verdict

## test: the packages' own tests and a few real stories; or any by PACKAGES=./DIR TESTS=PATTERN; JOBS at once
## system: the other labs, Linux guests, the browser, Ceph and directory servers
test system: go $(if $(SELECTED),verdict)
	@needs=$(if $(SELECTED),$$(bin/verdict $@ $(VERDICT) -needs $(SELECTED)),$@) && contrib/setup $$needs
	$(MAKE) --no-print-directory build verdict
	@$(BUILT) bin/verdict $@ $(VERDICT) -began $(BEGAN) $(SELECTED)

## quick: the changed packages and their importers, without labs, guests and browsers; BASE=COMMIT
quick: verdict
	@bin/verdict quick $(VERDICT) -base '$(BASE)'

## long: the long tests that have not passed on this commit, for hours; PARTS=NAMES, AGAIN=1
long: go
	contrib/setup long
	$(MAKE) --no-print-directory build verdict
	@$(BUILT) bin/verdict long $(VERDICT) $(if $(AGAIN),-again) $(PARTS)

## parts: what each part of "make long" tests, and on which commit it has passed
parts: verdict
	@bin/verdict long -list

## check: format, vet, staticcheck, dead code, house rules
check: go
	contrib/setup check
	@unformatted=$$(gofmt -l cfs agents plugins fixtures contrib 2>/dev/null); test -z "$$unformatted" || { echo "not gofmt-clean: $$unformatted"; exit 1; }
	GO="$(GO)" contrib/vet
	$(GO) tool staticcheck ./...
	@GO="$(GO)" contrib/deadcode
	$(GO) test -count=1 ./fixtures/house
	@GO="$(GO)" agents/web/check

## golden: conformance suites below GOLDEN, a line each
golden:
	@GO="$(GO)" contrib/golden $(GOLDEN)

## emulated: guests on real LVM, ZFS, Ceph, iSCSI, NFS and CIFS, in a machine of its own; takes several hours
emulated: build
	EMULATED=1 $(GO) test $(ASROOT) -v -count=1 -timeout 6h ./fixtures/emulated

## bench: the table of a single node, then the benchmarks of the parts; BENCH=PACKAGES
BENCH   ?= ./cfs/...
bench:
	$(GO) test $(ASROOT) -run '^$$' -bench SingleNode -timeout 10m ./cfs/pmxcfs
	$(GO) test $(ASROOT) -run '^$$' -bench . -skip SingleNode -benchmem -benchtime 200ms -timeout 60m $(BENCH)

## waits: time what operators wait for, beside peers; ROWS='memory pause backup bitmaps files container xz clones guests lists idle' RUNS=1 SIZE=100
ROWS :=
RUNS := 1
SIZE := 100
waits: go
	contrib/setup waits
	$(MAKE) --no-print-directory build
	$(BUILT) $(GO) test $(ASROOT) -vet=off ./fixtures/lab -run '^$$' -bench 'Waits/($(subst $() ,|,$(strip $(ROWS))))' -benchtime $(RUNS)x -timeout 2h -size $(SIZE)

## lab: three nodes on this machine
lab: build
	$(SUDO) contrib/lab up 3

## man: lint the man pages, and write their Markdown form into man/markdown
man:
	@mandoc -T lint -W warning man/*.[1-8]
	@$(GO) test ./fixtures/house -run MarkdownManualIsCurrent -update

# What is installed, below DESTDIR: the list that "uninstall" removes is made from it.
stage:
	install -d $(DESTDIR)$(PREFIX)/bin
	install bin/pmxcfs bin/pveagent $(DESTDIR)$(PREFIX)/bin
	install -d $(DESTDIR)$(PREFIX)/lib/etcpve
	install bin/pvepam bin/pvegit bin/pverados bin/pvedemo $(DESTDIR)$(PREFIX)/lib/etcpve
	if [ -e bin/pvecontainer ]; then install bin/pvecontainer $(DESTDIR)$(PREFIX)/lib/etcpve; fi
	ln -sf pmxcfs $(DESTDIR)$(PREFIX)/bin/pvecm
	for tool in $(TOOLS) ifreload; do ln -sf pveagent $(DESTDIR)$(PREFIX)/bin/$$tool; done
	install -d $(DESTDIR)$(PREFIX)/sbin
	for tool in $(SBIN); do ln -sf ../bin/pveagent $(DESTDIR)$(PREFIX)/sbin/$$tool; done
	install -D -m 644 contrib/deb/etcpve.sysctl $(DESTDIR)$(PREFIX)/lib/sysctl.d/0-etcpve.conf
	install -d $(DESTDIR)$(PREFIX)/lib/systemd/system $(DESTDIR)$(PREFIX)/share/bash-completion/completions $(DESTDIR)$(PREFIX)/share/zsh/site-functions $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d
	for unit in contrib/systemd/*.service contrib/systemd/*.timer; do \
		sed 's|/usr/local|$(PREFIX)|' $$unit > $(DESTDIR)$(PREFIX)/lib/systemd/system/$${unit##*/}; \
	done
	for unit in $$(sed -n 's/^Upholds=//p' contrib/systemd/pveagent.service); do \
		install -m 644 contrib/systemd/stub.in $(DESTDIR)$(PREFIX)/lib/systemd/system/$$unit; \
	done
	install -m 644 $(filter-out %.fish,$(wildcard contrib/completion/[!_]*)) $(DESTDIR)$(PREFIX)/share/bash-completion/completions
	install -m 644 contrib/completion/*.fish $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d
	install -m 644 contrib/completion/_* $(DESTDIR)$(PREFIX)/share/zsh/site-functions
	for part in ftdetect ftplugin syntax; do install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/vim/vimfiles/$$part contrib/vim/$$part/etcpve.vim; done
	contrib/install-man $(DESTDIR)$(PREFIX)/share/man
	install -d $(DESTDIR)$(PREFIX)/share/etcpve/guest $(DESTDIR)$(PREFIX)/share/etcpve/examples
	install contrib/guest/* $(DESTDIR)$(PREFIX)/share/etcpve/guest
	install contrib/lab $(DESTDIR)$(PREFIX)/share/etcpve
	install -D -t $(DESTDIR)$(PREFIX)/share/etcpve/demo contrib/demo/{cluster,example,make-guests,sandbox}
	install -m 644 contrib/examples/* $(DESTDIR)$(PREFIX)/share/etcpve/examples
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/etcpve/monitoring contrib/monitoring/*

## install: executables, man pages, units and completion below PREFIX
install: writable build
	@$(MAKE) --no-print-directory stage

writable:
	@mkdir -p $(DESTDIR)$(PREFIX)/bin 2>/dev/null && test -w $(DESTDIR)$(PREFIX)/bin || \
		{ echo "no right to write to $(DESTDIR)$(PREFIX): use sudo, or name another place by PREFIX="; exit 1; }

## uninstall: remove what "install" put below PREFIX; the tree is kept
uninstall: writable
	@for unit in pve-daily-update.timer {pve-guests,pveagent,pveagent-watchdog,pve-ha-lrm,pve-ha-crm,pve-cluster,pve-network}.service; do \
		file=$$(systemctl show --property=FragmentPath --value $$unit 2>/dev/null); \
		[ "$$file" != "$(DESTDIR)$(PREFIX)/lib/systemd/system/$$unit" ] || { \
			[ ! -d /run/pve-ha ] || echo shutdown > /run/pve-ha/leave; \
			systemd-run --quiet --wait -p Conflicts=$$unit -p After=$$unit true; systemctl disable $$unit; rm -f /run/pve-ha/leave /run/pve-ha/*.stopped; \
		}; \
	done # high availability would leave its guests running, were it no shutdown; pve-guests stops only by a conflict
	@mkdir -p bin; for file in pmxcfs pveagent pvepam pvegit pverados pvedemo pvecontainer; do [ -e bin/$$file ] || touch bin/$$file; done # they are only listed
	@list=$$(mktemp -d) && $(MAKE) -s --no-print-directory stage DESTDIR=$$list && cd $(DESTDIR)$(PREFIX) && \
		(cd $$list$(PREFIX) && find . ! -type d -printf '%P\n') | xargs rm -fv && \
		(cd $$list$(PREFIX) && find . -depth $(if $(filter /usr%,$(PREFIX)),-mindepth 2 ! -path ./share/man) -type d) | \
			xargs rmdir --ignore-fail-on-non-empty 2>/dev/null; rm -rf "$$list"
	@find bin -maxdepth 1 -type f -empty -delete
	@chattr -i $(DESTDIR)/etc/pve 2>/dev/null || true # pmxcfs seals the directory below its mount
	@echo "kept: /var/lib/pve-cluster with everything that was below /etc/pve"

## deb: a Debian package below bin/deb
deb: build
	@MAKE="$(MAKE)" contrib/deb/build

## archive: bin/etcpve.tar.gz, whose demo runs wherever it is unpacked, such as on a node of Proxmox VE
ARCHIVE ?= bin/etcpve.tar.gz
archive: go
	contrib/setup run
	$(MAKE) --no-print-directory build
	@root=$$(mktemp -d) && trap 'rm -rf "$$root"' EXIT && umask 022 && \
		$(MAKE) -s --no-print-directory stage DESTDIR=$$root PREFIX=/etcpve && cp LICENSE $$root/etcpve && \
		PATH=$$PATH:/usr/sbin contrib/demo/make-guests $$root/etcpve/share/etcpve/demo/guest && \
		tar --owner=0 --group=0 -C $$root -czf $(ARCHIVE) etcpve && echo $(ARCHIVE)

## repo: add the package to a signed APT repository in REPO; URL=WHERE_IT_IS_SERVED KEY=GNUPG_KEY
REPO ?= bin/repo
repo: build
	@deb=$$(MAKE="$(MAKE)" contrib/deb/build) && contrib/deb/repository "$(REPO)" "$(URL)" "$(KEY)" "$$deb"

## iso: an installer in bin/etcpve.iso; ANSWER=ANSWER.toml FIRST_BOOT=SCRIPT SOURCES=FILE.sources KERNEL_OPTIONS=TEXT
ISO ?= bin/etcpve.iso
iso: build
	contrib/setup iso
	$(GO) build -o bin/ ./contrib/iso/etcpve-install
	@deb=$$(MAKE="$(MAKE)" COMPRESS=none contrib/deb/build bin/iso.deb) && \
		$(SUDO) env $(foreach v,ANSWER FIRST_BOOT SOURCES KERNEL_OPTIONS QUICK,$(v)="$($(v))") contrib/iso/build $(ISO) $$deb bin/etcpve-install

## fuzz: every fuzz function for FUZZTIME
fuzz:
	@GO="$(GO)" FUZZTIME=$(FUZZTIME) contrib/fuzz

## clean: remove what was built
clean:
	rm -rf bin agents/web/dist/*.gz agents/web/node_modules
