package plan

// order returns the indexes of the items in the order in which they are begun.
func (d *decision) order() []int {
	order := make([]int, len(d.plan.Items))
	for i := range order {
		order[i] = i
	}
	return order
}
