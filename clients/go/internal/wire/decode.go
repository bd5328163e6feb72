package wire

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"math"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// The largest responses, to check_many and status, are well within these bounds.
const (
	maxResponseBytes = 64 << 20
	maxItems         = 1 << 20 // In all arrays and maps of a result, each of which may become a much larger struct.
)

var (
	errNotRPC   = errors.New("the answer is not MessagePack-RPC: is this the node's RPC port?")
	errTooLarge = errors.New("the answer is too large")
)

// A Response answers the request with the same MsgID.
type Response struct {
	MsgID  uint32
	Error  string // Empty on success.
	Result []byte // One well-formed value.
}

// A Reader splits a stream into responses. Its memory grows with the bytes that arrive, never with a claimed length.
type Reader struct {
	source  io.LimitedReader
	decoder *msgp.Reader
	message bytes.Buffer
}

// NewReader returns a Reader of the responses in source.
func NewReader(source io.Reader) *Reader {
	r := &Reader{source: io.LimitedReader{R: source}}
	r.decoder = msgp.NewReaderSize(&r.source, 32<<10)
	r.decoder.SetMaxRecursionDepth(2 * maxDepth)
	return r
}

// Next returns the next response. After an error the stream is unusable.
func (r *Reader) Next() (Response, error) {
	v, err := r.nextMessage(1)
	if err != nil {
		return Response{}, err
	}
	response := Response{MsgID: read(&v, msgp.ReadUint32Bytes), Error: v.Text()}
	if v.err != nil {
		return Response{}, errNotRPC
	}
	response.Result = bytes.Clone(v.rest)
	return response, nil
}

// nextMessage returns what follows the type of the next message, which must be this one.
func (r *Reader) nextMessage(messageType int64) (Value, error) {
	r.source.N = maxResponseBytes
	if r.message.Reset(); r.message.Cap() > 1<<20 {
		r.message = bytes.Buffer{}
	}
	if _, err := r.decoder.CopyNext(&r.message); r.source.N <= 0 {
		return Value{}, errTooLarge
	} else if err != nil {
		return Value{}, err
	}
	v := Value{rest: r.message.Bytes()}
	if read(&v, msgp.ReadArrayHeaderBytes) != 4 || v.Int() != messageType {
		return Value{}, errNotRPC
	}
	return v, nil
}

// Decode calls decode with the result of a response, and returns the first error that its reads met.
func Decode(result []byte, decode func(*Value)) error {
	v := Value{rest: result}
	decode(&v)
	return v.err
}

// A Value is a position in a result. Each method reads one value, and takes nil for the zero of its type.
// After an error all methods return zero.
type Value struct {
	rest  []byte
	items int64
	err   error
}

func read[T any](v *Value, readBytes func([]byte) (T, []byte, error)) (value T) {
	if v.err != nil || v.Nil() {
		return value
	}
	got, rest, err := readBytes(v.rest)
	if v.err = err; err == nil {
		value, v.rest = got, rest
	}
	return value
}

// Nil reads the value if it is nil, and reports whether it was.
func (v *Value) Nil() bool {
	isNil := msgp.IsNil(v.rest)
	if isNil {
		v.rest = v.rest[1:]
	}
	return isNil
}

// Bool reads a boolean.
func (v *Value) Bool() bool { return read(v, msgp.ReadBoolBytes) }

// Int reads an integer.
func (v *Value) Int() int64 { return read(v, msgp.ReadInt64Bytes) }

// Text reads a string.
func (v *Value) Text() string { return read(v, msgp.ReadStringBytes) }

// Millis reads a number of milliseconds. One that no Duration can hold is cut to about 146 years.
func (v *Value) Millis() time.Duration {
	const most = math.MaxInt64 / 2 / int64(time.Millisecond)
	return time.Duration(min(max(v.Int(), -most), most)) * time.Millisecond
}

// Fill reads binary data that fills into.
func (v *Value) Fill(into []byte) {
	v.Require(len(into) == copy(into, read(v, msgp.ReadBytesZC)), "binary data is too short")
}

// Raw reads any value, and returns its encoding.
func (v *Value) Raw() []byte {
	start := v.rest
	if v.err == nil {
		v.rest, v.err = msgp.Skip(v.rest)
	}
	return start[:len(start)-len(v.rest)]
}

// Any reads any value as nil, bool, int64, float64, string, []byte, []any or map[string]any.
func (v *Value) Any() any {
	switch msgp.NextType(v.rest) {
	case msgp.IntType, msgp.UintType:
		return v.Int()
	case msgp.ArrayType:
		items := []any{}
		for range v.Items() {
			items = append(items, v.Any())
		}
		return items
	case msgp.MapType:
		fields := map[string]any{}
		for key := range v.Fields() {
			fields[string(key)] = v.Any()
		}
		return fields
	default:
		return read(v, msgp.ReadIntfBytes)
	}
}

// Items reads an array. The body of the loop reads each item, or it is skipped.
func (v *Value) Items() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range v.count(msgp.ReadArrayHeaderBytes) {
			before := len(v.rest)
			if v.err != nil || !yield(i) {
				return
			}
			v.skipIfAt(before)
		}
	}
}

// Fields reads a map. The body of the loop reads the value of each key, or it is skipped.
func (v *Value) Fields() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for range v.count(msgp.ReadMapHeaderBytes) {
			key := read(v, msgp.ReadMapKeyZC)
			before := len(v.rest)
			if v.err != nil || !yield(key) {
				return
			}
			v.skipIfAt(before)
		}
	}
}

// Require fails the decoding unless ok.
func (v *Value) Require(ok bool, problem string) {
	if !ok && v.err == nil {
		v.err = errors.New(problem)
	}
}

func (v *Value) count(readHeader func([]byte) (uint32, []byte, error)) int {
	n := read(v, readHeader)
	v.items += int64(n)
	if v.Require(v.items <= maxItems, "too many values"); v.err != nil {
		return 0
	}
	return int(n)
}

func (v *Value) skipIfAt(before int) {
	if len(v.rest) == before {
		v.Raw()
	}
}
