package serve_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/local"
)

// The upgrade requests of other clients, byte for byte.
const (
	officialUpgrade = "GET //api2/json/backup?%s HTTP/1.1\r\nuser-agent: proxmox-backup-client/1.0\r\ncontent-type: application/x-www-form-urlencoded\r\n" +
		"authorization: PBSAPIToken=joe@pve!backup:right\r\nconnection: upgrade\r\nupgrade: proxmox-backup-protocol-v1\r\nhost: localhost:8007\r\n\r\n"
	windowsUpgrade = "GET /api2/json/backup?%s HTTP/1.1\r\nAuthorization: PBSAPIToken=joe@pve!backup:right\r\n" +
		"Upgrade: proxmox-backup-protocol-v1\r\nConnection: Upgrade\r\n\r\n"
	hostBackup = "backup-id=pc&backup-time=1767323045&backup-type=host&benchmark=0&debug=0&store=backups"
)

// replay sends the bytes of a request and returns the status and body of the answer. After an
// upgrade it also returns the session.
func (s *server) replay(request string) (string, *session) {
	s.t.Helper()
	conn, err := tls.Dial("tcp", net.JoinHostPort(s.At.Host, s.At.Port), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	if _, err := io.WriteString(conn, request); err != nil {
		s.t.Fatal(err)
	}
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if answer.StatusCode != http.StatusSwitchingProtocols {
		body, _ := io.ReadAll(answer.Body) // a part of it fails the comparison
		return fmt.Sprint(answer.StatusCode, " ", strings.TrimSpace(string(body))), nil
	}
	below := &http.Transport{Protocols: new(http.Protocols), DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	below.Protocols.SetUnencryptedHTTP2(true)
	h, err := below.NewClientConn(s.t.Context(), "http", "server:80")
	if err != nil {
		s.t.Fatal(err)
	}
	return "101", &session{s.t, h, conn}
}

func (s *server) upgrade(form, query string) *session {
	s.t.Helper()
	got, begun := s.replay(fmt.Sprintf(form, query))
	if begun == nil {
		s.t.Fatalf("%s: got %s, want 101", query, got)
	}
	return begun
}

func TestOtherClientsBackUpAnImageFromAPipe(t *testing.T) {
	for name, form := range map[string]string{"official": officialUpgrade, "windows": windowsUpgrade} {
		t.Run(name, func(t *testing.T) {
			server := newServer(t)
			s := server.upgrade(form, hostBackup)
			whole, short := newChunk(index.ChunkSize, 1), newChunk(100, 2)
			s.expect("POST fixed_index?archive-name=disk.img.fidx", nil, "200 1")
			s.expect(whole.to("fixed", 1), whole.encoded, "200 ")
			s.expect(short.to("fixed", 1), short.encoded, "200 ")
			s.expect("PUT fixed_index", list(1, 1<<62, whole.digest), "400 ")
			s.expect("PUT fixed_index", list(1, 0, whole.digest), "200 ")
			s.expect("PUT fixed_index", list(1, index.ChunkSize, whole.digest, short.digest), "200 ")
			s.expect("PUT fixed_index", list(1, 3*index.ChunkSize, whole.digest), "400 ")
			entries, _ := hex.DecodeString(whole.digest + whole.digest + short.digest) // they are hexadecimal
			const size = 2*index.ChunkSize + 100
			s.expect(fmt.Sprintf("POST fixed_close?wid=1&chunk-count=3&size=%d&csum=%x", size, sha256.Sum256(entries)), nil, "200 ")
			listed := everybody.Encode(fmt.Appendf(nil, `{"backup-type":"host","backup-id":"pc","backup-time":1767323045,"signature":null,"unprotected":{},`+
				`"files":[{"filename":"disk.img.fidx","crypt-mode":"none","size":%d,"csum":"%x"}]}`, size, sha256.Sum256(entries)))
			s.expect(fmt.Sprintf("POST blob?file-name=index.json.blob&encoded-size=%d", len(listed)), listed, "200 ")
			s.expect("POST finish", nil, "200 ")

			store, err := local.Open(server.Dir, "root@pam")
			if err != nil {
				t.Fatal(err)
			}
			found, err := store.Snapshots(t.Context(), "", "")
			if err != nil || len(found) != 1 {
				t.Fatalf("got %v, %v; want one snapshot", found, err)
			}
			if sound, err := store.Proof(t.Logf).Snapshot(t.Context(), found[0].Snapshot, "UPID:n1:0000002A:00000007:69573A25:verify:ds:root@pam:"); !sound || err != nil {
				t.Errorf("verification: got %v, %v; want a sound backup", sound, err)
			}
			stored, err := os.Stat(filepath.Join(server.Dir, found[0].String(), "index.json.blob"))
			if err != nil {
				t.Fatal(err)
			}
			files := fmt.Sprintf(`[{"filename":"disk.img.fidx","crypt-mode":"none","size":8388708},{"filename":"index.json.blob","crypt-mode":"none","size":%d}]`, stored.Size())
			server.expect("joe@pve", "GET /backups/files?backup-type=host&backup-id=pc&backup-time=1767323045", files)
			server.expect("joe@pve", "GET /backups/snapshots", `[{"backup-type":"host","backup-id":"pc","backup-time":1767323045,"size":8388708,`+
				`"files":`+files+`,"owner":"joe@pve!backup","protected":false,`+
				`"verification":{"upid":"UPID:n1:0000002A:00000007:00000000:69573A25:verify:ds:root@pam:","state":"ok"}}]`)
			server.expect("joe@pve", "GET /backups/groups", `[{"backup-type":"host","backup-id":"pc","last-backup":1767323045,"backup-count":1,`+
				`"files":["disk.img.fidx","index.json.blob"],"owner":"joe@pve!backup"}]`)
		})
	}
}

// expect makes a management request and wants an answer that contains a text.
func (s *server) expect(user, what, want string) {
	s.t.Helper()
	if got := s.manage(user, what); !strings.Contains(got, want) {
		s.t.Errorf("%s: %s: got %s, want %s", user, what, got, want)
	}
}

func TestTheOfficialClientLogsInAndRunsABenchmark(t *testing.T) {
	server := newServer(t)
	const login = `{"password":"right","username":"joe@pve"}`
	got, _ := server.replay(fmt.Sprintf("POST //api2/json/access/ticket HTTP/1.1\r\nuser-agent: proxmox-backup-client/1.0\r\ncontent-type: application/json\r\n"+
		"host: localhost:8007\r\ncontent-length: %d\r\n\r\n%s", len(login), login))
	if want := `200 {"data":{"ticket":"joe@pve","username":"joe@pve"}}`; got != want {
		t.Errorf("login: got %s, want %s", got, want)
	}
	s := server.upgrade(officialUpgrade, "backup-id=benchmark&backup-time=1767323045&backup-type=host&benchmark=1&debug=0&store=backups")
	s.expect("POST speedtest", bytes.Repeat([]byte("%;"), 2<<20), "200 null")
	if _, err := os.Stat(filepath.Join(server.Dir, "host")); err == nil {
		t.Error("the benchmark left a group")
	}
}

func TestADamagedManifestIsListedWithAValidTaskID(t *testing.T) {
	s := newServer(t)
	n := s.keep("joe@pve", "100", 1)
	if err := os.WriteFile(filepath.Join(s.Dir, n.String(), "index.json.blob"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`"upid":"UPID:\w+(:[0-9A-F]{8}){4}:verify::root@pam:","state":"failed"`)
	if got := s.manage("joe@pve", "GET /backups/snapshots"); !want.MatchString(got) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGroupsAreManagedByTheirOwners(t *testing.T) {
	s := newServer(t)
	s.keep("joe@pve!backup", "100", 1)
	s.keep("joe@pve!backup", "100", 2)
	const group = "backup-type=vm&backup-id=100"
	const first = group + "&backup-time=1767323041"
	s.expect("ann@pve", "DELETE /backups/groups?"+group, "403")
	s.expect("ann@pve", "POST /backups/change-owner?new-owner=ann@pve&"+group, "403")
	s.expect("joe@pve", "POST /backups/change-owner?new-owner=ann@pve&"+group, "403")
	s.expect("joe@pve!backup", "POST /backups/change-owner?new-owner=joe@pve!other&"+group, "403")
	s.expect("joe@pve", "POST /backups/change-owner?new-owner=joe@pve&"+group, "null")
	s.expect("root@pam", "POST /backups/change-owner?new-owner=nobody@pve&"+group, "no such user")
	s.expect("root@pam", "POST /backups/change-owner?new-owner=ann@pve&"+group, "null")
	s.expect("joe@pve", "GET /backups/groups", "[]")
	s.expect("ann@pve", "PUT /backups/protected?protected=yes&"+first, "null")
	s.expect("ann@pve", "PUT /backups/protected?protected=ture&"+first, "400")
	s.expect("ann@pve", "DELETE /backups/groups?"+group, "only partially deleted")
	s.expect("ann@pve", "GET /backups/groups", `"backup-count":1`)
	s.expect("ann@pve", "PUT /backups/protected?protected=0&"+first, "null")
	s.expect("ann@pve", "DELETE /backups/groups?"+group, "null")
	s.expect("ann@pve", "DELETE /backups/groups?"+group, "404")
	s.keep("joe@pve", "100", 3) // the name is free again
	s.expect("root@pam", "POST /backups/gc", "pvesm collect backups")
}

func TestABackupNeedsItsNamespace(t *testing.T) {
	s := newServer(t)
	if got, _ := s.replay(fmt.Sprintf(officialUpgrade, hostBackup+"&ns=a%2Fb")); !strings.HasPrefix(got, "404 namespace not found") {
		t.Errorf("got %s, want 404", got)
	}
	s.expect("root@pam", "GET /backups/namespace", `[{"ns":""}]`)
	s.expect("root@pam", "POST /backups/namespace?parent=a&name=b", `"a/b"`)
	s.expect("root@pam", "POST /backups/namespace?parent=&name=ab", `"ab"`)
	s.upgrade(officialUpgrade, hostBackup+"&ns=a%2Fb")
	s.expect("root@pam", "DELETE /backups/namespace?ns=a&delete-groups=1", "in use")
	if err := os.MkdirAll(filepath.Join(s.Dir, "ns/ab/ns/c/vm/100/2026-01-02T03:04:05Z"), 0o700); err != nil {
		t.Fatal(err)
	}
	s.expect("root@pam", "DELETE /backups/namespace?ns=ab", "not empty")
	s.expect("joe@pve", "DELETE /backups/namespace?ns=ab&delete-groups=1", "403")
	s.expect("root@pam", "DELETE /backups/namespace?ns=ab&delete-groups=1", "null")
	s.expect("root@pam", "GET /backups/namespace", `[{"ns":""},{"ns":"a"},{"ns":"a/b"}]`)
}

func TestNamesStayInsideTheUsersGroup(t *testing.T) {
	server := newServer(t)
	server.keep("ann@pve", "100", 1)
	s := server.upgrade(officialUpgrade, hostBackup)
	data := everybody.Encode([]byte("x"))
	for _, name := range []string{"..", "../vm/100", "pc/../../vm/100", "/etc", "a%0Ab", "a%0A", "a%00", "a%5Cb", ".chunks", "*"} {
		for _, query := range []string{"backup-type=host&backup-id=" + name, "backup-id=100&backup-type=" + name, "backup-type=vm&backup-id=100&ns=" + name} {
			query += "&backup-time=1767323041"
			if got, _ := server.replay(fmt.Sprintf(officialUpgrade, query+"&store=backups")); got[0] != '4' {
				t.Errorf("backup of %s: got %s, want a refusal", query, got)
			}
			for _, what := range []string{"GET /backups/files?", "DELETE /backups/snapshots?", "DELETE /backups/groups?", "POST /backups/change-owner?new-owner=joe@pve&"} {
				server.expect("joe@pve", what+query, ": 400 ")
			}
		}
		server.expect("root@pam", "POST /backups/namespace?parent=a/b&name="+name, ": 400 ")
		s.expect("GET previous?archive-name="+name+"/index.json.blob", nil, "4")
		s.expect("POST dynamic_index?archive-name="+name+"/a.didx", nil, "400 ")
		s.expect(fmt.Sprintf("POST blob?file-name=%s/a.blob&encoded-size=%d", name, len(data)), data, "400 ")
	}
	if got, _ := server.replay(fmt.Sprintf(officialUpgrade, "store=backups&backup-type=vm&backup-id=7&backup-time=999999999999")); got[0] != '4' {
		t.Errorf("a backup that no list would show: got %s, want a refusal", got)
	}
	if err := os.Remove(filepath.Join(server.Dir, "vm/100/owner")); err != nil {
		t.Fatal(err)
	}
	if got, _ := server.replay(fmt.Sprintf(officialUpgrade, "store=backups&backup-type=vm&backup-id=100&backup-time=1767323099")); !strings.HasPrefix(got, "403 ") {
		t.Errorf("a backup into a group without owner: got %s, want 403", got)
	}
	server.expect("root@pam", "GET /backups/groups", `"backup-count":1`)
}

func TestAnEncryptedChunkDoesNotStandInForAPlainOne(t *testing.T) {
	server := newServer(t)
	key, err := blob.NewKey([32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	plain := newChunk(100, 1)
	forged := chunk{key.Encode([]byte("something else")), plain.digest, plain.size}
	s := server.upgrade(officialUpgrade, hostBackup)
	s.expect("POST dynamic_index?archive-name=a.didx", nil, "200 1")
	s.expect(forged.to("dynamic", 1), forged.encoded, "200 ")
	s.expect(plain.to("dynamic", 1), plain.encoded, "200 ")
	s.expect(forged.to("dynamic", 1), forged.encoded, "400 chunk "+plain.digest+" is encrypted")
	if got, err := os.ReadFile(filepath.Join(server.Dir, ".chunks", plain.digest[:4], plain.digest)); !bytes.Equal(got, plain.encoded) {
		t.Errorf("stored chunk: got %x, %v; want %x", got, err, plain.encoded)
	}
}
