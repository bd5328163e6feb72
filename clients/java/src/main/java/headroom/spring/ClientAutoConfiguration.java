package headroom.spring;

import headroom.ClientBuilder;
import headroom.Event;
import headroom.HeadroomClient;
import java.util.function.Consumer;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;

/** Makes the client, unless the application has one. Beans of the type {@code Consumer<Event>} are its hooks. */
@AutoConfiguration
@ConditionalOnProperty(name = "headroom.enabled", matchIfMissing = true)
@EnableConfigurationProperties(HeadroomProperties.class)
public class ClientAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    HeadroomClient headroomClient(HeadroomProperties properties, ObjectProvider<Consumer<Event>> hooks) {
        ClientBuilder builder = properties.clientBuilder();
        hooks.orderedStream().forEach(builder::onEvent);
        return builder.build();
    }

    @Bean
    IgnoredDeclarations headroomIgnoredDeclarations(ConfigurableListableBeanFactory beans) {
        return new IgnoredDeclarations(beans);
    }
}
