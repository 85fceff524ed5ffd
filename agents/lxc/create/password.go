package create

import (
	"github.com/go-crypt/crypt/algorithm/shacrypt"

	"etcpve/cfs/format/lazyregexp"
)

// hashed is what is a hash already, of any of the schemes that roots know.
var hashed = lazyregexp.New(`^\$(?:1|2[axy]?|5|6|y)\$[^:\s]+\$[^:\s]+$`)

// rounds are those of a hash that does not name them.
const rounds = 5000

// passwordHash is what a root has of a password: its SHA-512 crypt, or the hash that
// was given.
func passwordHash(password string) (string, error) {
	if password == "" || hashed.MatchString(password) {
		return password, nil
	}
	h, err := shacrypt.New(shacrypt.WithVariant(shacrypt.VariantSHA512), shacrypt.WithIterations(rounds))
	if err != nil {
		return "", err
	}
	digest, err := h.Hash(password)
	if err != nil {
		return "", err
	}
	return digest.Encode(), nil
}
