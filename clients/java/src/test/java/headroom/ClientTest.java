package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.junit.HeadroomNode;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class ClientTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("limits: [{name: ten, key: ten, rate: 1/d, burst: 10}]");

    @Test
    void checksAndRefunds() {
        Request request = Request.of("ten", "a").cost(6);
        assertEquals(4, NODE.client().check(request).limits().get(0).remaining());
        assertFalse(NODE.client().checkAsync(request).join().allowed());
        assertTrue(NODE.client().refund(request));
        assertEquals(0, NODE.client().usage(request).get(0).used());
    }
}
