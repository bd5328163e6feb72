package headroom

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"headroom.example/headroom/internal/wire"
)

var (
	errSilent     = errors.New("did not answer in time")
	errLate       = errors.New("had not answered at the call's deadline")
	errNodeClosed = errors.New("closed the connection")
)

// A conn is one connection to a node, which all calls share. Requests that queue up during a write go out together in
// the next one.
type conn struct {
	cancelDial context.CancelFunc
	tickEvery  time.Duration

	mu      sync.Mutex
	socket  *socket
	stream  net.Conn // Nil until it is connected.
	err     error    // Why it has ended.
	msgid   uint32
	waiting map[uint32]*exchange
	queue   []*exchange // Those of waiting that are not sent yet.
	writing bool
	batches uint64 // How many the writer has taken.
	written uint64 // How many of those it has written.
	ticking bool   // The reader has a deadline, which is its next tick.
	heard   bool   // Since the last tick.
	buffer  []byte // Belongs to the writer.
}

// An exchange is a request on a conn. Its outcome is set before done is closed.
type exchange struct {
	msgid uint32
	body  []byte
	done  chan struct{}

	watch    stopwatch
	patience time.Duration // The longest silence.
	quiet    time.Duration // The silence so far.
	timeLeft time.Duration // Of the call.

	batch    uint64 // Zero while it is queued.
	response wire.Response
	err      error
}

func (x *exchange) isSent() bool { return x.batch != 0 }

// newConn returns at once. Requests wait in the queue while it connects.
func newConn(e *endpoint, cfg *Config) *conn {
	ctx, cancel := context.WithCancel(context.Background())
	c := &conn{cancelDial: cancel, tickEvery: tickFor(cfg.patience()), waiting: map[uint32]*exchange{}}
	c.authenticate(cfg)
	go func() {
		ctx, cancel := withTimeout(ctx, cfg.decisionTimeout(), c.tickWhileDialing)
		socket, stream, err := e.dial(ctx, cfg)
		if err != nil && ctx.Err() != nil {
			err = errSilent
		}
		if cancel(); err == nil {
			err = c.serve(socket, stream)
			socket.Close()
		}
		c.end(err)
	}()
	return c
}

// authenticate sends the token, if any. Nobody waits for the answer: a refusal shows in the calls that follow.
func (c *conn) authenticate(cfg *Config) {
	if cfg.Token != "" {
		body, _ := wire.Body("auth", wire.Params{"token": cfg.Token})
		c.start(body, cfg.otherTimeout(), cfg.otherTimeout())
	}
}

// roundTrip sends a request and waits for its outcome. It ends the connection if the node sends nothing for patience.
func (c *conn) roundTrip(body []byte, patience, timeLeft time.Duration) *exchange {
	x := c.start(body, patience, timeLeft)
	<-x.done
	return x
}

func (c *conn) start(body []byte, patience, timeLeft time.Duration) *exchange {
	x := &exchange{body: body, done: make(chan struct{}), watch: startStopwatch(patience), patience: patience, timeLeft: timeLeft}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		c.finish(x, c.err)
		return x
	}
	c.msgid++
	x.msgid = c.msgid
	c.waiting[x.msgid] = x
	c.queue = append(c.queue, x)
	c.wake()
	return x
}

func (c *conn) tickWhileDialing() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream == nil {
		c.tick(true)
	}
}

// tick counts the time for which the node has kept requests waiting, and ends those that have waited enough. One that
// is not written yet waits for this process, unless the connection is blocked. It needs c.mu.
func (c *conn) tick(isBlocked bool) {
	now, before := time.Now(), len(c.waiting)
	for _, x := range c.waiting {
		if !isBlocked && (!x.isSent() || x.batch > c.written) {
			continue
		}
		waited := x.watch.step(now)
		if x.timeLeft, x.quiet = x.timeLeft-waited, x.quiet+waited; c.heard {
			x.quiet = 0
		}
		switch {
		case x.quiet >= x.patience && c.stream != nil:
			c.endLocked(errSilent)
		case x.quiet >= x.patience: // The dial goes on, for later calls.
			c.finish(x, errSilent)
		case x.timeLeft <= 0:
			c.finish(x, errLate)
		}
	}
	if c.heard = false; len(c.waiting) < before {
		c.queue = slices.DeleteFunc(c.queue, func(x *exchange) bool { return x.err != nil })
	}
}

// scheduleTick needs c.mu. An idle connection has no ticks.
func (c *conn) scheduleTick() {
	var next time.Time
	if c.ticking = len(c.waiting) > 0; c.ticking {
		next = time.Now().Add(c.tickEvery)
	}
	c.stream.SetReadDeadline(next)
}

// finish needs c.mu.
func (c *conn) finish(x *exchange, err error) {
	delete(c.waiting, x.msgid)
	x.err = err
	close(x.done)
}

// wake sets the writer and the ticks going. It needs c.mu.
func (c *conn) wake() {
	if c.stream != nil && !c.ticking {
		c.scheduleTick()
	}
	if c.stream != nil && !c.writing {
		c.writing = true
		go c.write()
	}
}

func (c *conn) write() {
	for batch := c.nextBatch(); batch != nil; batch = c.nextBatch() {
		if _, err := c.stream.Write(batch); err != nil {
			c.end(err)
		}
	}
}

// nextBatch empties the queue. If it returns nil, the writer must stop.
func (c *conn) nextBatch() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written = c.batches
	if c.writing = len(c.queue) > 0; !c.writing {
		return nil
	}
	c.buffer = c.buffer[:0]
	c.batches++
	for _, x := range c.queue {
		c.buffer, x.batch = wire.AppendRequest(c.buffer, x.msgid, x.body), c.batches
	}
	clear(c.queue)
	c.queue = c.queue[:0]
	return c.buffer
}

// serve hands out responses until the connection fails.
func (c *conn) serve(socket *socket, stream net.Conn) error {
	c.mu.Lock()
	c.socket, c.stream, c.heard = socket, stream, true
	c.wake()
	err := c.err
	c.mu.Unlock()

	for responses := wire.NewReader(c); err == nil; {
		var response wire.Response
		if response, err = responses.Next(); err == nil {
			c.deliver(response)
		}
	}
	return err
}

// Read reads from the node, and ticks meanwhile. Between two ticks it has thus looked for an answer.
func (c *conn) Read(p []byte) (int, error) {
	for {
		n, err := c.stream.Read(p)
		isTick := errors.Is(err, os.ErrDeadlineExceeded)
		c.mu.Lock()
		if c.heard = c.heard || n > 0; isTick {
			c.tick(c.socket.wasFull.Swap(false))
			c.scheduleTick()
			err = nil
		}
		c.mu.Unlock()
		if err == io.EOF {
			err = errNodeClosed
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
}

func (c *conn) deliver(response wire.Response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.waiting[response.MsgID]; x != nil && x.isSent() {
		x.timeLeft -= x.watch.step(time.Now())
		x.response = response
		c.finish(x, nil)
	}
}

// end closes the connection, and fails its requests with err.
func (c *conn) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked(err)
}

func (c *conn) endLocked(err error) {
	if c.err != nil {
		return
	}
	c.err, c.queue = err, nil
	c.cancelDial()
	if c.socket != nil {
		if len(c.waiting) > 0 {
			c.socket.SetLinger(0) // After a reset, a stalled node drops the requests that it has not read.
		}
		c.socket.Close()
	}
	for _, x := range c.waiting {
		c.finish(x, err)
	}
}

func (c *conn) hasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}
