package serve_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/fixtures/await"
)

// A session speaks the protocol word by word.
type session struct {
	t *testing.T
	c *http.ClientConn
	io.Closer
}

// begin begins a session, in the words of a client that is not ours.
func (s *server) begin(kind, query string) (*session, error) {
	c := endpoint.New(s.At.Host, s.At.Port, s.At.Fingerprint)
	c.Header.Set("Authorization", "PBSAPIToken=root@pam!x:right")
	protocol := map[string]string{"backup": "proxmox-backup-protocol-v1", "reader": "proxmox-backup-reader-protocol-v1"}[kind]
	conn, err := c.Upgrade(s.t.Context(), kind+"?store=backups&backup-type=vm&backup-id=100&"+query, protocol)
	if err != nil {
		return nil, err
	}
	below := &http.Transport{Protocols: new(http.Protocols), DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	below.Protocols.SetUnencryptedHTTP2(true)
	h, err := below.NewClientConn(s.t.Context(), "http", "server:80")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	return &session{s.t, h, conn}, nil
}

// ask sends "VERB path?query" and returns the status with the answer: "200 7".
func (s *session) ask(what string, body []byte) string {
	s.t.Helper()
	verb, path, _ := strings.Cut(what, " ")
	r, err := http.NewRequestWithContext(s.t.Context(), verb, "http://server/"+path, bytes.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as Proxmox's client, whatever the body is
	if verb == http.MethodPut {
		r.Header.Set("Content-Type", "application/json")
	}
	answer, err := s.c.RoundTrip(r)
	if err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	var said struct{ Data json.RawMessage }
	if json.Unmarshal(text, &said) == nil && said.Data != nil {
		text = said.Data
	}
	return fmt.Sprint(answer.StatusCode, " ", strings.TrimSpace(string(text)))
}

// expect asks, and wants an answer that begins so.
func (s *session) expect(what string, body []byte, want string) {
	s.t.Helper()
	if got := s.ask(what, body); !strings.HasPrefix(got, want) {
		s.t.Errorf("%s: %.200s; want %s", what, got, want)
	}
}

var everybody *blob.Key

// chunk is a chunk of so many bytes, how it is sent to an index, and how it is listed there.
type chunk struct {
	encoded []byte
	digest  string
	size    int
}

func newChunk(n int, fill byte) chunk {
	content := bytes.Repeat([]byte{fill}, n)
	return chunk{everybody.Encode(content), everybody.Digest(content).String(), n}
}

func (c chunk) to(kind string, id int) string {
	return fmt.Sprintf("POST %s_chunk?wid=%d&digest=%s&size=%d&encoded-size=%d", kind, id, c.digest, c.size, len(c.encoded))
}

func list(id int, offset int64, digests ...string) []byte {
	offsets := make([]int64, len(digests))
	for n := range offsets {
		offsets[n] = offset + int64(n)*index.ChunkSize
	}
	text, _ := json.Marshal(map[string]any{"wid": id, "digest-list": digests, "offset-list": offsets}) // it is well-formed
	return text
}

func blobs(name string, encoded []byte) string {
	return fmt.Sprintf("POST blob?file-name=%s&encoded-size=%d", name, len(encoded))
}

const second = "backup-time=1767323045"

func TestRulesOfABackup(t *testing.T) {
	server := newServer(t)
	s, err := server.begin("backup", second)
	if err != nil {
		t.Fatal(err)
	}
	s.expect("GET previous_backup_time", nil, "200 null")
	s.expect("GET previous?archive-name=index.json.blob", nil, "4")

	whole, short, other := newChunk(index.ChunkSize, 1), newChunk(100, 2), newChunk(200, 3)
	s.expect("POST fixed_index?archive-name=a.didx&size=5", nil, "400 ")
	s.expect("POST fixed_index?archive-name=../a.fidx&size=5", nil, "400 ")
	s.expect("POST fixed_index?archive-name=a.fidx&size=9000000000000000000", nil, "400 a.fidx: a disk of")
	s.expect("POST fixed_index?archive-name=a.fidx&size=-1", nil, "400 ")
	s.expect("POST dynamic_index?archive-name=a.fidx", nil, "400 ")
	s.expect(fmt.Sprintf("POST fixed_index?archive-name=a.fidx&size=%d", 2*index.ChunkSize+100), nil, "200 1")

	// What is sent has to be what it is said to be.
	s.expect(whole.to("fixed", 9), whole.encoded, "400 index writer 9 is not open")
	s.expect(whole.to("fixed", 1), whole.encoded[1:], "400 ")
	s.expect(whole.to("fixed", 1), append(slices.Clone(whole.encoded), 0), "400 ")
	damaged := slices.Clone(whole.encoded)
	damaged[len(damaged)-1] ^= 1
	s.expect(whole.to("fixed", 1), damaged, "400 damaged")
	s.expect(chunk{whole.encoded, other.digest, whole.size}.to("fixed", 1), whole.encoded, "400 damaged")
	s.expect(chunk{whole.encoded, whole.digest, 7}.to("fixed", 1), whole.encoded, "400 damaged")

	s.expect("PUT fixed_index", list(1, 0, whole.digest), "400 a.fidx: no such chunk")
	s.expect(whole.to("fixed", 1), whole.encoded, "200 \""+whole.digest)
	s.expect("PUT fixed_index", list(1, 5, whole.digest), "400 ")
	s.expect("PUT fixed_index", list(1, 4*index.ChunkSize, whole.digest), "400 ")
	s.expect("PUT fixed_index", []byte(`{"wid":1,"digest-list":["`+whole.digest+`"],"offset-list":[]}`), "400 ")
	s.expect("PUT fixed_index", list(1, index.ChunkSize, whole.digest), "200 ")
	s.expect("PUT fixed_index", list(1, 0, whole.digest), "200 ") // in any order

	s.expect(short.to("fixed", 1), short.encoded, "200 ")
	s.expect(other.to("fixed", 1), other.encoded, "400 a.fidx: only the last chunk")
	s.expect("POST fixed_close?wid=1&chunk-count=3&size=9&csum="+other.digest, nil, "400 a.fidx: 2 chunks")
	s.expect("POST fixed_close?wid=1&chunk-count=2&size=9&csum="+other.digest, nil, "400 index writer 1 is not open")

	// A stream has no gaps.
	s.expect("POST dynamic_index?archive-name=b.didx", nil, "200 2")
	s.expect(short.to("dynamic", 2), short.encoded, "200 ")
	s.expect("PUT dynamic_index", list(2, 1, short.digest), "400 ")
	s.expect("PUT dynamic_index", list(2, 0, short.digest), "200 ")
	s.expect("PUT dynamic_index", list(2, 0, short.digest), "400 ")
	s.expect("POST finish", nil, "400 cannot finish the backup: 1 indexes are still being written")
	s.expect("POST dynamic_close?wid=2&chunk-count=1&size=100&csum="+streamSum(t, short.digest), nil, "200 ")

	s.expect(blobs("a.conf", short.encoded), short.encoded, "400 ")
	s.expect(blobs("a.conf.blob", damaged), damaged, "400 damaged")
	s.expect(blobs("a.conf.blob", short.encoded), short.encoded, "200 ")
	s.expect("POST finish", nil, "400 the backup snapshot has no manifest")
	m := everybody.Encode([]byte(`{"backup-type":"vm","backup-id":"100","backup-time":1767323045,"files":[],"unprotected":{}}`))
	s.expect(blobs("index.json.blob", m), m, "200 ")
	s.expect("POST finish", nil, "200 ")
	s.expect("POST finish", nil, "400 the backup is already finished")
	s.expect("GET previous_backup_time", nil, "400 ")
	s.Close()

	for query, want := range map[string]string{second: "newer", "backup-time=5": "newer", "backup-time=x": "not a valid amount", "": "not a valid amount",
		"backup-time=1767323046&ns=../x": "namespace"} {
		if _, err := server.begin("backup", query); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %s", query, err, want)
		}
	}
}

func digestOf(t *testing.T, text string) blob.Digest {
	d, err := blob.ParseDigest(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestABrokenBackup: a connection that is lost before the end leaves nothing, and the group
// is free.
func TestABrokenBackup(t *testing.T) {
	server := newServer(t)
	s, err := server.begin("backup", second)
	if err != nil {
		t.Fatal(err)
	}
	c := newChunk(100, 1)
	s.expect(blobs("a.conf.blob", c.encoded), c.encoded, "200 ")
	if _, err := server.begin("backup", "backup-time=1767323046"); err == nil || !strings.Contains(err.Error(), "409") {
		t.Errorf("two backups of a group at once: %v", err)
	}
	s.Close()
	await.Until(t, "a free group", func() error { _, err := server.begin("backup", second); return err })
}

// TestWhatAReaderMayRead: chunks of indexes that were read, and no others.
func TestWhatAReaderMayRead(t *testing.T) {
	server := newServer(t)
	s, err := server.begin("backup", second)
	if err != nil {
		t.Fatal(err)
	}
	c := newChunk(100, 1)
	s.expect("POST dynamic_index?archive-name=b.didx", nil, "200 1")
	s.expect(c.to("dynamic", 1), c.encoded, "200 ")
	s.expect("PUT dynamic_index", list(1, 0, c.digest), "200 ")
	s.expect("POST dynamic_close?wid=1&chunk-count=1&size=100&csum="+streamSum(t, c.digest), nil, "200 ")
	m := everybody.Encode([]byte(`{"backup-type":"vm","backup-id":"100","backup-time":1767323045,"files":[{"filename":"b.didx"}],"unprotected":{"notes":"one\ntwo"}}`))
	s.expect(blobs("index.json.blob", m), m, "200 ")
	s.expect("POST finish", nil, "200 ")

	r, err := server.begin("reader", second)
	if err != nil {
		t.Fatal(err)
	}
	r.expect("GET chunk?digest="+c.digest, nil, "401 ")
	r.expect("GET download?file-name=../owner", nil, "4")
	r.expect("GET download?file-name=none.blob", nil, "404 ")
	if got := r.ask("GET download?file-name=b.didx", nil); len(got) != 4+4096+40 {
		t.Errorf("%d bytes of an index: %.100q", len(got), got)
	}
	if got := r.ask("GET chunk?digest="+c.digest, nil); sha256.Sum256([]byte(got[4:])) != sha256.Sum256([]byte(strings.TrimSpace(string(c.encoded)))) {
		t.Errorf("%q", got)
	}
	// The next backup may share the chunk once it has read the index.
	next, err := server.begin("backup", "backup-time=1767323046")
	if err != nil {
		t.Fatal(err)
	}
	next.expect("GET previous_backup_time", nil, "200 1767323045")
	next.expect("POST dynamic_index?archive-name=b.didx", nil, "200 1")
	next.expect("PUT dynamic_index", list(1, 0, c.digest), "400 ")
	next.ask("GET previous?archive-name=b.didx", nil)
	next.expect("PUT dynamic_index", list(1, 0, c.digest), "200 ")
}

// streamSum is the checksum of the index of one chunk of 100 bytes.
func streamSum(t *testing.T, digest string) string {
	d := digestOf(t, digest)
	return fmt.Sprintf("%x", sha256.Sum256(append(binary.LittleEndian.AppendUint64(nil, 100), d[:]...)))
}
