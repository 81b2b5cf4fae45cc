package image

import (
	"path/filepath"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

const magicSeccomp = 0x64413049 // criu/include/magic.h

// AddFilter adds a seccomp filter (an array of struct sock_filter) to images in which CRIU recorded none. Filtered
// processes refer to the image's first filter, and their threads inherit it.
func AddFilter(dir string, filter []byte) error {
	const flags = unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	one := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), filter) // seccomp_filter in images/seccomp.proto
	one = protowire.AppendVarint(protowire.AppendTag(one, 3, protowire.VarintType), flags)
	all := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), one)
	return replace(filepath.Join(dir, "seccomp.img"), single(magicSeccomp, all))
}
