import com.alibaba.nacos.api.ai.listener.AbstractNacosPromptListener;
import com.alibaba.nacos.api.ai.listener.NacosPromptEvent;

/** The listener of AiJudge for prompts, which clients have from 3.2 on. */
final class PromptListener extends AbstractNacosPromptListener {
    @Override
    public void onEvent(NacosPromptEvent event) {
        AiJudge.report(event.getPrompt());
    }
}
