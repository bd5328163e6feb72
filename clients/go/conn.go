package headroom

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"headroom.example/headroom/internal/wire"
)

// silenceTicks is the number of steps in which silence is measured. A pause of this process counts as one step however
// long it is, and so is not taken for the node's silence.
const silenceTicks = 8

var (
	errSilent     = errors.New("did not answer in time")
	errLate       = errors.New("had not answered at the call's deadline")
	errNodeClosed = errors.New("closed the connection")
)

// A conn is one connection to a node, which all calls share. Requests that queue up during a write go out together in
// the next one.
type conn struct {
	cancelDial context.CancelFunc
	reads      atomic.Uint64 // Grows whenever the node is heard.

	mu      sync.Mutex
	socket  *net.TCPConn
	stream  net.Conn // Nil until it is connected.
	err     error    // Why it has ended.
	msgid   uint32
	waiting map[uint32]*exchange
	queue   []*exchange // Those of waiting that are not sent yet.
	writing bool
	buffer  []byte // Belongs to the writer.
}

// An exchange is a request on a conn. Its outcome is set before done is closed.
type exchange struct {
	msgid uint32
	body  []byte
	done  chan struct{}

	sent     bool
	response wire.Response
	err      error
}

// newConn returns at once. Requests wait in the queue while it connects.
func newConn(e *endpoint, cfg *Config) *conn {
	ctx, cancel := context.WithCancel(context.Background())
	c := &conn{cancelDial: cancel, waiting: map[uint32]*exchange{}}
	c.authenticate(cfg.Token)
	go func() {
		socket, stream, err := e.dial(ctx, cfg)
		if err == nil {
			err = c.serve(socket, stream)
			socket.Close()
		}
		c.end(err)
	}()
	return c
}

// authenticate sends the token, if any. Nobody waits for the answer: a refusal shows in the calls that follow.
func (c *conn) authenticate(token string) {
	if token != "" {
		body, _ := wire.Body("auth", wire.Params{"token": token})
		c.start(body)
	}
}

// roundTrip sends a request and waits for its outcome. It ends the connection if the node sends nothing for patience.
func (c *conn) roundTrip(body []byte, patience time.Duration, deadline time.Time) *exchange {
	x := c.start(body)
	tick := patience / silenceTicks
	timer := time.NewTimer(min(tick, time.Until(deadline)))
	defer timer.Stop()
	for reads, quiet := c.reads.Load(), 0; ; {
		select {
		case <-x.done:
			return x
		case <-timer.C:
		}
		if quiet++; c.reads.Load() != reads {
			reads, quiet = c.reads.Load(), 0
		}
		switch {
		case quiet >= silenceTicks && c.isConnected():
			c.end(errSilent)
		case quiet >= silenceTicks: // The dial goes on, for later calls.
			c.abandon(x, errSilent)
		case !time.Now().Before(deadline):
			c.abandon(x, errLate)
		default:
			timer.Reset(min(tick, time.Until(deadline)))
		}
	}
}

func (c *conn) start(body []byte) *exchange {
	x := &exchange{body: body, done: make(chan struct{})}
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
	c.wakeWriter()
	return x
}

func (c *conn) abandon(x *exchange, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting[x.msgid] == x {
		c.queue = slices.DeleteFunc(c.queue, func(queued *exchange) bool { return queued == x })
		c.finish(x, err)
	}
}

// finish needs c.mu.
func (c *conn) finish(x *exchange, err error) {
	delete(c.waiting, x.msgid)
	x.err = err
	close(x.done)
}

// wakeWriter needs c.mu.
func (c *conn) wakeWriter() {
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
	if c.writing = len(c.queue) > 0; !c.writing {
		return nil
	}
	c.buffer = c.buffer[:0]
	for _, x := range c.queue {
		c.buffer, x.sent = wire.AppendRequest(c.buffer, x.msgid, x.body), true
	}
	clear(c.queue)
	c.queue = c.queue[:0]
	return c.buffer
}

// serve hands out responses until the connection fails.
func (c *conn) serve(socket *net.TCPConn, stream net.Conn) error {
	c.mu.Lock()
	c.socket, c.stream = socket, stream
	c.reads.Add(1)
	c.wakeWriter()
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

// Read reads from the node, and notes that it was heard.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.stream.Read(p)
	c.reads.Add(1)
	if err == io.EOF {
		err = errNodeClosed
	}
	return n, err
}

func (c *conn) deliver(response wire.Response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.waiting[response.MsgID]; x != nil && x.sent {
		x.response = response
		c.finish(x, nil)
	}
}

// end closes the connection, and fails its requests with err.
func (c *conn) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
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

func (c *conn) isConnected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stream != nil
}

func (c *conn) hasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}
