package blocksum

import "testing"

func TestNarrowProductsAreTheSame(t *testing.T) {
	defer func(was bool) { hasWide = was }(hasWide)
	hasWide = false
	TestProductsAreWhatTheyAreByHand(t)
	if Common() != GMAC {
		t.Error("an earlier release on this processor is asked for products")
	}
}
