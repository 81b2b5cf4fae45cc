package main

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// shard is one of several parts of the tests, counted from 1. The zero value has all tests.
type shard struct{ number, of int }

// has depends on the name alone, so a new test moves no other to another shard.
func (s shard) has(name string) bool {
	return s.of == 0 || int(hash(name)%uint64(s.of))+1 == s.number
}

func hash(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:])
}

func (s *shard) String() string { return fmt.Sprintf("%d/%d", s.number, s.of) }

// Set implements flag.Value.
func (s *shard) Set(text string) error {
	before, after, _ := strings.Cut(text, "/")
	number, badNumber := strconv.Atoi(before)
	of, badCount := strconv.Atoi(after)
	if badNumber != nil || badCount != nil || number < 1 || number > of {
		return errors.New("give a shard such as 2/5, the second of five")
	}
	*s = shard{number, of}
	return nil
}
