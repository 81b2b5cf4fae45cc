package inject

import (
	"context"

	"drover/internal/linux/mqueue"
)

// Messages has the injector call mqueue.Peek. It puts the messages back even if the caller is killed meanwhile.
func (i *Injector) Messages(ctx context.Context, queue int) (all []mqueue.Message, err error) {
	err = i.askForFile(ctx, request{Messages: true}, queue, &all)
	return all, err
}
