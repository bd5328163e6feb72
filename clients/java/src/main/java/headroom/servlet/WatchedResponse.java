package headroom.servlet;

import jakarta.servlet.ServletOutputStream;
import jakarta.servlet.WriteListener;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.Writer;

/**
 * Tells the exchange when the application begins to answer, when the last byte is due, and when a write fails.
 *
 * <p>Slots are freed just before the last byte. Any later, the caller's next request could find its own slot taken.
 * Any earlier, slow readers of large responses would hold no slot.
 */
final class WatchedResponse extends HttpServletResponseWrapper {
    private interface Output {
        void run() throws IOException;
    }

    private interface Range {
        void write(int offset, int count) throws IOException;
    }

    private final Exchange exchange;
    private final boolean isHead;
    private long length = -1;
    private long written;
    private boolean isNonBlocking;
    private PrintWriter containerWriter;

    WatchedResponse(HttpServletResponse response, Exchange exchange, boolean isHead) {
        super(response);
        this.exchange = exchange;
        this.isHead = isHead;
    }

    /** A writer hides its errors. Asking for them flushes it, which must not commit the response. */
    boolean hasWriterFailed() {
        return containerWriter != null && isCommitted() && containerWriter.checkError();
    }

    @Override
    public void setStatus(int status) {
        if (status < SC_BAD_REQUEST || exchange.mayAnswer(status)) {
            super.setStatus(status);
        }
    }

    @Override
    public void sendError(int status) throws IOException {
        if (exchange.mayAnswer(status)) {
            super.sendError(status);
        }
    }

    @Override
    public void sendError(int status, String message) throws IOException {
        if (exchange.mayAnswer(status)) {
            super.sendError(status, message);
        }
    }

    @Override
    public void sendRedirect(String location) throws IOException {
        if (exchange.mayAnswer(SC_FOUND)) {
            super.sendRedirect(location);
        }
    }

    @Override
    public void flushBuffer() throws IOException {
        flush(super::flushBuffer);
    }

    @Override
    public void setContentLength(int length) {
        setContentLengthLong(length);
    }

    @Override
    public void setContentLengthLong(long length) {
        this.length = length;
        super.setContentLengthLong(length);
    }

    @Override
    public void setHeader(String name, String value) {
        noteLength(name, value);
        super.setHeader(name, value);
    }

    @Override
    public void addHeader(String name, String value) {
        noteLength(name, value);
        super.addHeader(name, value);
    }

    @Override
    public void reset() {
        super.reset();
        length = -1;
        written = 0;
    }

    @Override
    public void resetBuffer() {
        super.resetBuffer();
        written = 0;
    }

    @Override
    public ServletOutputStream getOutputStream() throws IOException {
        ServletOutputStream stream = super.getOutputStream();
        return new ServletOutputStream() {
            @Override
            public void write(int oneByte) throws IOException {
                writeBody(0, 1, (offset, count) -> stream.write(oneByte));
            }

            @Override
            public void write(byte[] bytes, int start, int size) throws IOException {
                writeBody(start, size, (offset, count) -> stream.write(bytes, offset, count));
            }

            @Override
            public void flush() throws IOException {
                WatchedResponse.this.flush(stream::flush);
            }

            @Override
            public void close() throws IOException {
                sendLast(stream::close);
            }

            @Override
            public boolean isReady() {
                return stream.isReady();
            }

            @Override
            public void setWriteListener(WriteListener listener) {
                isNonBlocking = true;
                stream.setWriteListener(listener);
            }
        };
    }

    @Override
    public PrintWriter getWriter() throws IOException {
        PrintWriter writer = exchange.isReplaced() ? new PrintWriter(Writer.nullWriter()) : super.getWriter();
        containerWriter = writer;
        return new PrintWriter(new Writer() {
            @Override
            public void write(char[] chars, int start, int size) throws IOException {
                writeBody(start, size, (offset, count) -> writer.write(chars, offset, count));
            }

            @Override
            public void flush() throws IOException {
                WatchedResponse.this.flush(() -> {
                    if (writer.checkError()) { // It flushes.
                        throw new IOException("the response cannot be written");
                    }
                });
            }

            @Override
            public void close() throws IOException {
                sendLast(writer::close);
            }
        });
    }

    private void noteLength(String name, String value) {
        if ("Content-Length".equalsIgnoreCase(name)) {
            length = value != null && value.matches("\\d{1,18}") ? Long.parseLong(value) : -1;
        }
    }

    private void writeBody(int offset, int count, Range range) throws IOException {
        written += count;
        if (count == 0 || written != length || isNonBlocking) {
            send(() -> range.write(offset, count));
            return;
        }
        if (count > 1) {
            send(() -> range.write(offset, count - 1));
        }
        sendLast(() -> range.write(offset + count - 1, 1));
    }

    private void flush(Output flush) throws IOException {
        if (length == 0 || isHead && length > 0 || getStatus() == SC_NO_CONTENT || getStatus() == SC_NOT_MODIFIED) {
            sendLast(flush);
        } else {
            send(flush);
        }
    }

    private void sendLast(Output output) throws IOException {
        send(() -> {
            exchange.beforeLastByte();
            output.run();
        });
    }

    private void send(Output output) throws IOException {
        if (!exchange.mayAnswer(getStatus())) {
            return;
        }
        try {
            output.run();
        } catch (IOException failure) {
            exchange.noteHangUp();
            throw failure;
        }
    }
}
