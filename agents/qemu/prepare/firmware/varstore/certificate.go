package varstore

import (
	"encoding/binary"
	"errors"
)

// A variable of Secure Boot is a row of lists, each with signatures of one kind and
// size. A list of certificates has one as a rule, because their sizes differ.
const (
	certificateKind = "\xa1\x59\xc0\xa5\xe4\x94\xa7\x4a\x87\xb5\xab\x15\x5c\x2b\xf0\x72" // a5c059a1-94e4-4aa7-87b5-ab155c2bf072: X.509
	listHeader      = 28
	ownerSize       = 16
)

// Certificates returns those in the content of a variable, in DER.
func Certificates(lists []byte) (all [][]byte, err error) {
	for len(lists) > 0 {
		if len(lists) < listHeader {
			return nil, errors.New("the EFI disk is damaged: a list of Secure Boot signatures is truncated")
		}
		size := uint64(binary.LittleEndian.Uint32(lists[16:]))
		header := uint64(binary.LittleEndian.Uint32(lists[20:]))
		each := uint64(binary.LittleEndian.Uint32(lists[24:]))
		if size > uint64(len(lists)) || listHeader+header > size || each <= ownerSize {
			return nil, errors.New("the EFI disk is damaged: a list of Secure Boot signatures has inconsistent sizes")
		}
		signatures := lists[listHeader+header : size]
		for ; string(lists[:16]) == certificateKind && uint64(len(signatures)) >= each; signatures = signatures[each:] {
			all = append(all, signatures[ownerSize:each])
		}
		lists = lists[size:]
	}
	return all, nil
}

// AppendCertificate adds one, in a list of its own, to the content of a variable.
func AppendCertificate(lists []byte, owner string, certificate []byte) []byte {
	each := uint32(ownerSize + len(certificate))
	lists = append(lists, certificateKind...)
	for _, size := range []uint32{listHeader + each, 0, each} {
		lists = binary.LittleEndian.AppendUint32(lists, size)
	}
	return append(append(lists, owner...), certificate...)
}
