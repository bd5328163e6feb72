package headroom.gateway;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.gateway.config.GatewayProperties;
import org.springframework.cloud.gateway.event.RefreshRoutesEvent;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;

/** The routes are in several-filters.yaml. */
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class SeveralFiltersTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            limits:
              - {name: a, key: api_key, quota: 2/lifetime}
              - {name: b, key: api_key, quota: 100/lifetime}
              - {name: c, key: api_key, quota: 100/lifetime}
            """);

    private static ConfigurableApplicationContext gateway;

    @BeforeAll
    static void startWithAllRoutes() {
        gateway = start();
    }

    @AfterAll
    static void stop() {
        gateway.close();
    }

    @ParameterizedTest
    @CsvSource({"/default, 0, 0", "/own, 2, 0", "/cost, 6, 6", "/bare, 2, 2", "/list, 2, 2", "/two, 2, 10"})
    void eachFilterChargesItsOwnLimits(String path, long ofB, long ofC) {
        Caller caller = newCaller();
        assertEquals(List.of(200, 200, 429), caller.statuses(3, path));
        assertEquals(List.of(ofB, ofC), List.of(caller.used("b"), caller.used("c")));
    }

    @Test
    void aRefreshForgetsTheOldArguments() {
        gateway.getBean(GatewayProperties.class).getRoutes().stream().filter(route -> route.getId().equals("changing"))
                .forEach(route -> route.getFilters().get(0).addArg("headroom.limits", "c"));
        gateway.publishEvent(new RefreshRoutesEvent(this));
        Caller.until("the route has changed", () -> {
            Caller caller = newCaller();
            caller.send("/changing");
            return List.of(caller.used("a"), caller.used("b"), caller.used("c")).equals(List.of(1L, 0L, 1L));
        });
    }

    @Test
    @Order(Integer.MAX_VALUE) // A gateway that closes takes the JVM's shared event loops with it.
    void aMisspeltArgumentStopsTheStart() {
        Exception failure = assertThrows(Exception.class, () -> start("spring.profiles.active=misspelt").close());
        assertTrue(NestedExceptionUtils.getMostSpecificCause(failure).getMessage().contains("headroom.costs"));
    }

    private static Caller newCaller() {
        return new Caller(gateway.getEnvironment().getRequiredProperty("local.server.port", Integer.class), "",
                NODE.client());
    }

    private static ConfigurableApplicationContext start(String... properties) {
        return new SpringApplicationBuilder(GatewayTest.Gateway.class).web(WebApplicationType.REACTIVE)
                .properties(properties).properties("spring.config.name=several-filters",
                        "headroom.nodes=" + NODE.address()).run();
    }
}
