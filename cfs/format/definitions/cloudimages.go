package definitions

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// CloudImagesFile is the path of CloudImages.
const CloudImagesFile = "cloud-images.cfg"

// publicLocation is the part of a URL behind its scheme, without credentials or a query.
const publicLocation = `[^\s/@?#]+/[^\s?#]*[^\s/?#]`

// CloudImages is cloud-images.cfg: additions to the built-in list of cloud images, and changes of it.
var CloudImages = &section.Definition{
	StopsAt: section.NoKey,
	ID:      named("image-name"),
	Base: schema.Keys{
		"checksum": matches(`sha256:[0-9a-fA-F]{64}|sha512:[0-9a-fA-F]{128}|https://` + publicLocation).Expect("sha256:HEX, sha512:HEX, or the https URL of a list of checksums").
			Help("Checksum of the file as sha256:HEX or sha512:HEX, or the https URL of a list such as SHA256SUMS that names the file."),
		"comment": text(4096).Help("Free-form comment."),
		"url": matches(`https?://` + publicLocation).Expect("the http or https URL of a file, without a user, a password or a query").
			Help("URL of the disk image, which may be compressed."),
	},
	Types: kinds(map[string]string{
		"image":  "checksum comment? url",
		"hidden": "comment?",
	}),
}
