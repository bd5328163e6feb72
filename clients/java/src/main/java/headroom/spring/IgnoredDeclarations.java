package headroom.spring;

import headroom.Warnings;
import java.lang.reflect.AnnotatedElement;
import java.util.LinkedHashSet;
import java.util.Set;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils.MethodFilter;

/** Warns at the start of each {@link RateLimit} on a bean that has no effect. */
final class IgnoredDeclarations implements SmartInitializingSingleton {
    /** There is such a bean only under Spring MVC. */
    interface Handlers {
        /** The classes and methods on which a declaration counts. */
        Set<AnnotatedElement> handlers();
    }

    private final ConfigurableListableBeanFactory beans;

    IgnoredDeclarations(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public void afterSingletonsInstantiated() {
        Set<AnnotatedElement> ignored = new LinkedHashSet<>();
        for (String name : beans.getBeanNamesForType(Object.class, true, false)) {
            ignored.addAll(declarationsOf(name));
        }
        beans.getBeanProvider(Handlers.class).ifAvailable(mvc -> ignored.removeAll(mvc.handlers()));
        for (AnnotatedElement place : ignored) {
            new Warnings().warn("a @RateLimit is ignored, because it is not on a handler of Spring MVC; "
                    + "move it to one, or call HeadroomClient", place);
        }
    }

    private Set<AnnotatedElement> declarationsOf(String bean) {
        try {
            Class<?> target = AutoProxyUtils.determineTargetClass(beans, bean);
            if (target == null || target.getName().startsWith("org.springframework.")) {
                return Set.of();
            }
            Class<?> type = ClassUtils.getUserClass(target);
            Set<AnnotatedElement> found = new LinkedHashSet<>(
                    MethodIntrospector.selectMethods(type, (MethodFilter) IgnoredDeclarations::isDeclared));
            if (isDeclared(type)) {
                found.add(type);
            }
            return found;
        } catch (BeansException | IllegalStateException | LinkageError unreadable) {
            return Set.of(); // A library's bean may refer to optional classes that are absent.
        }
    }

    private static boolean isDeclared(AnnotatedElement place) {
        return AnnotatedElementUtils.hasAnnotation(place, RateLimit.class);
    }
}
