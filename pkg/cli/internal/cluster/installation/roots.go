package installation

import (
	"encoding/pem"
	"slices"
)

// SharesRoot reports whether the data of the Secret TrustBundle has one of the certificates in anchors. A renewal keeps
// the earlier roots, so only another authority has none of them.
func SharesRoot(secret map[string][]byte, anchors []byte) bool {
	var known []string
	for _, text := range secret { // The names of the keys depend on the chart's values.
		known = append(known, pemBlocks(text)...)
	}
	return slices.ContainsFunc(pemBlocks(anchors), func(root string) bool { return slices.Contains(known, root) })
}

func pemBlocks(text []byte) (blocks []string) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, string(block.Bytes))
	}
	return blocks
}
