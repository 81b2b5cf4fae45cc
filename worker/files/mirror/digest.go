package mirror

import (
	"drover/engine/image"
	"drover/internal/crypto/blocksum"
)

const (
	// block is the unit in which content is compared and sent, in bytes.
	block = 4 << 10
	// chunk is the unit in which files are read and digests are grouped, in bytes.
	chunk = 1 << 20
	// MostMemory bounds the memory that a source takes for digests, in bytes. It is enough for 64 GiB of files.
	MostMemory = 256 << 20
)

// digest is a block's hash, under a key known only to source and target. The zero digest means a hole.
type digest = blocksum.Sum

// content is what the copy has of a file: a digest for each block that is no hole.
type content struct {
	first []digest           // of the first chunk: most files have no more
	more  map[int64][]digest // of the others, by their number
	// mapped is a mapping of the source file, if the file is large and keeps changing.
	mapped image.MappedFile
}

// forget drops the digests.
func (c *content) forget() {
	c.mapped.Close()
	c.first, c.more = nil, nil
}

// chunk returns the digests of a chunk, up to the last block that is no hole.
func (c *content) chunk(n int64) []digest {
	if n == 0 {
		return c.first
	}
	return c.more[n]
}

func (c *content) set(n int64, sums []digest) {
	switch {
	case n == 0:
		c.first = sums
	case len(sums) == 0:
		delete(c.more, n)
	default:
		if c.more == nil {
			c.more = map[int64][]digest{}
		}
		c.more[n] = sums
	}
}

// size returns how many digests are kept.
func (c *content) size() int {
	n := len(c.first)
	for _, sums := range c.more {
		n += len(sums)
	}
	return n
}

// within returns the numbers of the chunks from one offset to another that have content.
func (c *content) within(from, to int64) (numbers []int64) {
	first, last := from/chunk, (to+chunk-1)/chunk
	if first == 0 && len(c.first) > 0 && last > 0 {
		numbers = append(numbers, 0)
	}
	if last-first > int64(len(c.more)) {
		for n := range c.more {
			if n >= first && n < last {
				numbers = append(numbers, n)
			}
		}
		return numbers
	}
	for n := max(first, 1); n < last; n++ {
		if len(c.more[n]) > 0 {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// cut drops what lies beyond a file's end.
func (c *content) cut(size int64) {
	blocks := func(n int64) int { return int(min(max(size-n*chunk+block-1, 0)/block, chunk/block)) }
	c.first = c.first[:min(len(c.first), blocks(0))]
	for n, sums := range c.more {
		if most := blocks(n); most < len(sums) {
			c.set(n, sums[:most])
		}
	}
}
