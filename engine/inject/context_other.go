//go:build !amd64

package inject

import "drover/engine/image"

func (*registers) words() *[27]uint64  { return new([27]uint64) }
func (*registers) list() uint64        { return 0 }
func (*registers) park(uint64, uint64) {}

func (*thread) context() (image.Context, error) { return image.Context{}, ErrMachine }
func (*thread) setVectors(_, _ []byte) error    { return ErrMachine }

func (*thread) keepKeyRights() (putBack func() error, err error) {
	return func() error { return nil }, nil
}
