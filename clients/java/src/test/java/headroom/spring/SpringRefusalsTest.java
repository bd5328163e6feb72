package headroom.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import headroom.HeadroomClient;
import headroom.http.Refusals;
import headroom.junit.HeadroomNode;
import headroom.servlet.RefusalHook;
import java.net.http.HttpResponse;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;

class SpringRefusalsTest extends Refusals {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits(LIMITS);

    private static ConfigurableApplicationContext application;

    static class Hook {
        @Bean
        RefusalHook refusals() {
            return (decision, request) -> hook(decision, request.getHeader("X-Hook"));
        }
    }

    @BeforeAll
    static void start() {
        application = new SpringApplicationBuilder(Shop.class, Hook.class).properties("server.address=127.0.0.1",
                "server.port=0", "server.shutdown=immediate", "spring.cloud.gateway.server.webflux.enabled=false",
                "headroom.nodes=" + NODE.address(), "headroom.timeout=30s", "headroom.limits=credits",
                "headroom.address-limits=outer,guesses").run();
    }

    @AfterAll
    static void stop() {
        application.close();
    }

    @Test
    void theHooksReplyReplacesA401() {
        HttpResponse<String> response = refused(402, "/private/export", "pays");
        assertPays(response);
        assertEquals(List.of(), response.headers().allValues("WWW-Authenticate"));
        refused(429, "/private/export", "throws");
    }

    @Override
    protected int port() {
        return application.getEnvironment().getRequiredProperty("local.server.port", Integer.class);
    }

    @Override
    protected HeadroomClient client() {
        return NODE.client();
    }

    @Override
    protected int runs() {
        return Shop.RUNS.get();
    }
}
