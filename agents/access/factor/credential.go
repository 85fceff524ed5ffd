package factor

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/go-webauthn/webauthn/protocol/webauthncbor"
	"github.com/go-webauthn/webauthn/protocol/webauthncose"
	"github.com/go-webauthn/webauthn/webauthn"
)

// octets are bytes as tfa.cfg has them: base64 for addresses without padding, and a list
// of numbers in files that are older than Proxmox VE 9.
type octets []byte

// MarshalJSON writes the newer form.
func (o octets) MarshalJSON() ([]byte, error) {
	return json.Marshal(base64.RawURLEncoding.EncodeToString(o))
}

// UnmarshalJSON reads both forms.
func (o *octets) UnmarshalJSON(text []byte) error {
	var numbers []uint8
	if text[0] == '[' {
		var wide []int
		if err := json.Unmarshal(text, &wide); err != nil {
			return err
		}
		for _, n := range wide {
			numbers = append(numbers, uint8(n))
		}
		*o = numbers
		return nil
	}
	var plain string
	if err := json.Unmarshal(text, &plain); err != nil {
		return err
	}
	decoded, err := base64.RawURLEncoding.DecodeString(plain)
	*o = decoded
	return err
}

// A credential is the entry of a key for WebAuthn.
type credential struct {
	ID  octets `json:"cred_id"`
	Key struct {
		Type string `json:"type_"`
		Key  struct {
			EC  *curveKey `json:"EC_EC2,omitempty"`
			OKP *curveKey `json:"EC_OKP,omitempty"`
			RSA *rsaKey   `json:"RSA,omitempty"`
		} `json:"key"`
	} `json:"cred"`
	Counter        uint32 `json:"counter"`
	BackupEligible bool   `json:"backup_eligible"`
	BackupState    bool   `json:"backup_state"`
}

type curveKey struct {
	Curve string `json:"curve"`
	X     octets `json:"x"`
	Y     octets `json:"y,omitempty"`
}

type rsaKey struct {
	N octets  `json:"n"`
	E [3]uint `json:"e"`
}

// algorithms are the numbers of COSE for words in tfa.cfg, some of which are older.
var algorithms = map[string]int64{"ES256": -7, "ECDSA_SHA256": -7, "ES384": -35, "ECDSA_SHA384": -35, "ES512": -36, "ECDSA_SHA512": -36, "RS256": -257, "EDDSA": -8}

// curves are the numbers of COSE, from 1.
var curves = []string{"SECP256R1", "SECP384R1", "SECP521R1"}

// public returns the key in the form of COSE.
func (c credential) public() ([]byte, error) {
	algorithm, key := algorithms[c.Key.Type], c.Key.Key
	switch {
	case algorithm == 0:
	case key.EC != nil && slices.Contains(curves, key.EC.Curve):
		curve := slices.Index(curves, key.EC.Curve) + 1
		return webauthncbor.Marshal(map[int]any{1: 2, 3: algorithm, -1: curve, -2: []byte(key.EC.X), -3: []byte(key.EC.Y)})
	case key.OKP != nil:
		return webauthncbor.Marshal(map[int]any{1: 1, 3: algorithm, -1: 6, -2: []byte(key.OKP.X)})
	case key.RSA != nil:
		e := []byte{byte(key.RSA.E[0]), byte(key.RSA.E[1]), byte(key.RSA.E[2])}
		return webauthncbor.Marshal(map[int]any{1: 3, 3: algorithm, -1: []byte(key.RSA.N), -2: e})
	}
	return nil, fmt.Errorf("WebAuthn keys of type '%s' are not supported", c.Key.Type)
}

// newCredential is the entry of a key that was just shown.
func newCredential(c *webauthn.Credential) (entry credential, err error) {
	entry.ID, entry.Counter = c.ID, c.Authenticator.SignCount
	entry.BackupEligible, entry.BackupState = c.Flags.BackupEligible, c.Flags.BackupState
	public, err := webauthncose.ParsePublicKey(c.PublicKey)
	if err != nil {
		return entry, err
	}
	switch key := public.(type) {
	case webauthncose.EC2PublicKeyData:
		if key.Algorithm == -7 && key.Curve == 1 {
			entry.Key.Type, entry.Key.Key.EC = "ES256", &curveKey{curves[0], key.XCoord, key.YCoord}
			return entry, nil
		}
	case webauthncose.RSAPublicKeyData:
		if key.Algorithm == -257 && len(key.Exponent) == 3 {
			e := [3]uint{uint(key.Exponent[0]), uint(key.Exponent[1]), uint(key.Exponent[2])}
			entry.Key.Type, entry.Key.Key.RSA = "RS256", &rsaKey{key.Modulus, e}
			return entry, nil
		}
	}
	return entry, fmt.Errorf("WebAuthn keys of this type (%T) cannot be stored", public)
}
