package treecache

import (
	"encoding/binary"
	"sync"
)

// The virtual directory of the cache, which only root may search, and the file on which clients ask.
const (
	Dir  = ".treecache"
	File = Dir + "/port"
)

// Command is the ioctl that takes a question and returns an answer, in one buffer. Its lowest byte is the
// version of the protocol and of Stamps. A client that gets an error reads through the kernel.
const Command = 3<<30 | messageSize<<16 | 'E'<<8 | 1

// A question is an Op, the length of a name and the name. An answer is its size, a ticket and its entries.
// Entries that do not fit are read from File at the offset ticket<<32; otherwise the ticket is 0.
const (
	messageSize    = 4096
	questionHeader = 3
	answerHeader   = 8
)

// An Op is what a client asks about a name. The first entry of the answer is that of the name itself.
type Op uint8

// The questions.
const (
	FindStamps       Op = iota // the entry has the path and the name of the file of Stamps
	Content                    // also of common virtual files
	Attributes                 // the same, but only in the tree
	Names                      // the entries of the directory follow
	NamesAndContents           // those of small files have their contents
)

// A Kind is what a name stands for.
type Kind uint8

// The kinds.
const (
	Missing Kind = iota
	Regular
	Directory
)

// An Entry is a file or directory, or says that there is none.
type Entry struct {
	Name       string // in its directory
	Kind       Kind
	IsUnlisted bool // listings leave it out
	IsVirtual  bool // it has only its content
	IsVolatile bool // it changes without a stamp
	Version    uint64
	Mtime      int64
	Size       int
	Content    string
}

func putQuestion(message []byte, op Op, name string) (fits bool) {
	message[0] = byte(op)
	binary.LittleEndian.PutUint16(message[1:], uint16(len(name)))
	return copy(message[questionHeader:], name) == len(name)
}

// ParseQuestion returns what the buffer of a Command asks.
func ParseQuestion(message []byte) (op Op, name string, ok bool) {
	if len(message) != messageSize {
		return 0, "", false
	}
	end := questionHeader + int(binary.LittleEndian.Uint16(message[1:]))
	if end > len(message) {
		return 0, "", false
	}
	return Op(message[0]), string(message[questionHeader:end]), true
}

// AppendEntry adds an entry to an answer. It takes content in the place of e.Content.
func AppendEntry(answer []byte, e Entry, content []byte) []byte {
	flags := uint64(e.Kind)
	for i, isSet := range []bool{e.IsUnlisted, e.IsVirtual, e.IsVolatile} {
		if isSet {
			flags |= 4 << i
		}
	}
	for _, n := range []uint64{flags, e.Version, uint64(e.Mtime), uint64(e.Size), uint64(len(e.Name)), uint64(len(content))} {
		answer = binary.AppendUvarint(answer, n)
	}
	return append(append(answer, e.Name...), content...)
}

func decodeEntries(answer []byte) (entries []Entry, err error) {
	for len(entries) == 0 || len(answer) > 0 {
		var numbers [6]uint64
		for i := range numbers {
			n, length := binary.Uvarint(answer)
			if length <= 0 {
				return nil, ErrBypass
			}
			numbers[i], answer = n, answer[length:]
		}
		flags, nameEnd, end := numbers[0], numbers[4], numbers[4]+numbers[5]
		if nameEnd > end || end > uint64(len(answer)) {
			return nil, ErrBypass
		}
		entries = append(entries, Entry{
			Name: string(answer[:nameEnd]), Kind: Kind(flags & 3), IsUnlisted: flags&4 != 0, IsVirtual: flags&8 != 0, IsVolatile: flags&16 != 0,
			Version: numbers[1], Mtime: int64(numbers[2]), Size: int(numbers[3]), Content: string(answer[nameEnd:end]),
		})
		answer = answer[end:]
	}
	return entries, nil
}

// Answers is pmxcfs's side of one open File. It keeps long answers until they are read. The zero value
// is ready, and it is safe for concurrent use.
type Answers struct {
	mu     sync.Mutex // guards what follows
	last   uint32
	unread map[uint32][]byte // by ticket
}

// Put writes an answer into the buffer of a Command.
func (a *Answers) Put(message, answer []byte) {
	clear(message)
	binary.LittleEndian.PutUint32(message, uint32(len(answer)))
	if copy(message[answerHeader:], answer) == len(answer) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unread == nil {
		a.unread = map[uint32][]byte{}
	}
	a.last = a.last%(1<<30) + 1 // offsets are signed
	a.unread[a.last] = answer
	binary.LittleEndian.PutUint32(message[4:], a.last)
}

// Read returns a part of a long answer, and forgets the answer with its last part.
func (a *Answers) Read(offset uint64, size int) []byte {
	ticket, start := uint32(offset>>32), int(uint32(offset))
	a.mu.Lock()
	defer a.mu.Unlock()
	answer := a.unread[ticket]
	rest := answer[min(start, len(answer)):]
	if len(rest) > size {
		return rest[:size]
	}
	delete(a.unread, ticket)
	return rest
}
